# Logins that a real identity provider and a real kube-apiserver vouch for.

# A certified OpenID provider. Its version 9 needs a newer Node.js than the SDK does.
$(INTEROP_DIR)/oidc-provider/node_modules:
	$(NPM_INSTALL) --prefix $(@D) oidc-provider@8.8.1

.PHONY: interop-sso
INTEROP_PARTS += interop-sso
# Log in through oidc-provider in a browser, and with kube-apiserver's service account tokens.
interop-sso: debug python chromium $(INTEROP_DIR)/oidc-provider/node_modules $(INTEROP_DIR)/kubernetes/bin/kube-apiserver
	PYTHONPATH=tests/console $(INTEROP_PYTEST) tests/interop/test_sso.py
