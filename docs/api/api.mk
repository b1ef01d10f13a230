# The API references of the Python, Node.js and C SDKs, generated from their sources, and the site that adds the manual.

API := target/api
API_TOOLS := target/api-tools
DOXYGEN_VERSION := 1.18.0
DOXYGEN := $(API_TOOLS)/doxygen-$(DOXYGEN_VERSION)/bin/doxygen

.PHONY: api-docs site
# pdoc imports the SDK, and the libraries that its adapters wrap.
api-docs: python $(NODE_MODULES) $(API_TOOLS)/python/installed $(API_TOOLS)/typedoc/installed $(DOXYGEN) ## Generate the API references for Python, Node.js and C into target/api (needs micromamba)
	rm -rf $(API)
	PYTHONPATH=$(API_TOOLS)/python $(VENV_PYTHON) docs/api/python_pages.py $(API)/python
	$(API_TOOLS)/typedoc/node_modules/.bin/typedoc --options docs/api/typedoc.mjs --out $(API)/node
	$(DOXYGEN) docs/api/Doxyfile
	@printf 'Open %s\n' $(API)/*/index.html

site: api-docs ## Build the manual and the API references into static pages in target/site (needs micromamba)
	PYTHONPATH=$(API_TOOLS)/python NO_MKDOCS_2_WARNING=1 $(VENV_PYTHON) -m mkdocs build
	@echo 'Search needs a web server: $(PYTHON) -m http.server --bind 127.0.0.1 --directory target/site'

$(API_TOOLS)/python/installed: docs/api/requirements.txt tests/constraints.txt | $(VENV)/test-tools
	rm -rf $(@D)
	$(VENV_PYTHON) $(PIP_INSTALL) --target $(@D) -r $<
	@touch $@

$(API_TOOLS)/typedoc/installed: docs/api/package.json docs/api/package-lock.json
	$(call need,npm --version,install Node.js 20 or newer with npm)
	mkdir -p $(@D) && cp $^ $(@D)
	cd $(@D) && $(NPM_INSTALL)
	@touch $@

$(DOXYGEN):
	$(call conda,doxygen=$(DOXYGEN_VERSION),$(@D)/..)
