# gRPC's xDS client and a plain Envoy under traffic policies.

# An environment of its own: xds-protos needs a newer protobuf than the other tests can use.
GRPC_XDS := $(INTEROP_DIR)/grpc-xds
$(GRPC_XDS)/created:
	$(PYTHON) -m venv $(@D)
	$(@D)/bin/pip install -q grpcio==1.86.1 grpcio-tools==1.86.0 xds-protos==1.85.0 pytest==9.2.0 pytest-timeout==2.4.0
	touch $@

$(INTEROP_DIR)/grpc-js/node_modules:
	$(NPM_INSTALL) --prefix $(@D) @grpc/grpc-js@1.14.7 @grpc/grpc-js-xds@1.14.1

.PHONY: interop-xds-protos interop-xds-policies
INTEROP_PARTS += interop-xds-protos interop-xds-policies
# Compare our xDS messages with Envoy's descriptors.
interop-xds-protos: $(GRPC_XDS)/created
	$(GRPC_XDS)/bin/python -m pytest -q $(INTEROP) tests/interop/test_xds_protos.py

# Send calls under traffic policies through gRPC's xDS clients and Envoy.
interop-xds-policies: debug $(GRPC_XDS)/created $(INTEROP_DIR)/grpc-js/node_modules $(INTEROP_DIR)/envoy/bin/envoy
	$(GRPC_XDS)/bin/python -m pytest -q $(INTEROP) tests/interop/test_xds_policies.py
