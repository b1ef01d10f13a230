# The part of `make verify` that deploys the example shop. Include it after examples/shop.mk.

# More arguments for pytest, such as -k pm2.
DEPLOYMENTS ?=

# The Node programs are copied below the shop, to import its packages.
part-deployments: shop-installed
	$(SHOP_PYTHON) -m pip install -q -r tests/deployments/requirements.txt -c tests/constraints.txt
	install -D -m 644 -t $(SHOP)/tests tests/deployments/*.mjs tests/deployments/package*.json
	cd $(SHOP)/tests && $(NPM_INSTALL)
	SEED=$(SEED) QUORATE_BINARY=$(CURDIR)/$(SHOP)/venv/bin/quorate $(SHOP_PYTHON) -m pytest -q tests/deployments $(DEPLOYMENTS)
