# Logins that a real identity provider and a real kube-apiserver vouch for.

# A certified OpenID provider. Its version 9 needs a newer Node.js than the SDK does.
$(INTEROP_DIR)/oidc-provider/node_modules:
	$(NPM_INSTALL) --prefix $(@D) oidc-provider@8.8.1

$(INTEROP_DIR)/dex/dex: tests/interop/dex/main.go tests/interop/dex/go.mod
	$(call need,go version,install Go to build Dex)
	mkdir -p $(@D) && cp $^ $(@D)
	cd $(@D) && go build -mod=mod -o dex . && ln -sfn "$$(go list -m -f '{{.Dir}}' github.com/dexidp/dex)/web" web

.PHONY: interop-sso
INTEROP_PARTS += interop-sso
# Log in through oidc-provider in a browser, through Dex, and with kube-apiserver's service account tokens.
interop-sso: debug python chromium $(INTEROP_DIR)/oidc-provider/node_modules $(INTEROP_DIR)/dex/dex \
		$(INTEROP_DIR)/kubernetes/bin/kube-apiserver
	PYTHONPATH=tests/console $(INTEROP_PYTEST) tests/interop/test_sso.py
