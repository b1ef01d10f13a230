# Installs and starts the example shop.

.PHONY: shop shop-installed deployment-tools

SHOP := target/shop
SHOP_PYTHON := $(SHOP)/venv/bin/python

shop: shop-installed ## Start the example shop: Django, FastAPI and Express services, and a C worker
	@$(SHOP_PYTHON) $(SHOP)/run.py

# As a user would install it: from the wheels, the npm tarball and the C archive, here of the debug build.
shop-installed: export QUORATE_CONSOLE := require
shop-installed: package-binaries-dev $(NODE_MODULES) $(VENV)/created
	$(call need,pkg-config --version,install pkg-config)
	$(STEP) "Installing the shop into $(SHOP)"
	$(ASSEMBLE) --out $(SHOP)/dist --quick --only wheels --only npm --only c_archive $$(uname -m)=$(BINARIES)/dev
	cp -r examples/shop/. $(SHOP)
	test -x $(SHOP)/venv/bin/pip || $(PYTHON) -m venv $(SHOP)/venv
	$(SHOP_PYTHON) -m pip install -q -r $(SHOP)/requirements.txt -c tests/constraints.txt
	$(SHOP_PYTHON) -m pip install -q --force-reinstall --no-deps $(SHOP)/dist/*.whl
	cd $(SHOP) && rm -rf node_modules/quorate* && $(NPM_INSTALL) ./dist/quorate-*.tgz
	cd $(SHOP) && rm -rf c && mkdir c && tar -xf dist/libquorate-*.tar.gz -C c --strip-components=1
	cd $(SHOP) && $(CC) -Wall -Wextra -Werror -o ledger ledger.c $$(PKG_CONFIG_PATH=$$PWD/c/lib/pkgconfig pkg-config --cflags --libs quorate)

# For tests/deployments. Its Node programs are copied below the shop, to import its packages.
deployment-tools: shop-installed
	$(SHOP_PYTHON) -m pip install -q -r tests/deployments/requirements.txt -c tests/constraints.txt
	install -D -m 644 -t $(SHOP)/tests tests/deployments/*.mjs tests/deployments/package*.json
	cd $(SHOP)/tests && $(NPM_INSTALL)
