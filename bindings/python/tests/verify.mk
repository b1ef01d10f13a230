# The parts of `make verify` that run the Python SDK under every web server, and without the GIL.

part-python-servers: debug python
	$(VENV_PYTHON) -m pip install -q uwsgi hypercorn==0.18.0 fastapi-cli==0.0.35 -c tests/deployments/requirements.txt
	PATH=$(CURDIR)/$(VENV)/bin:$$PATH ALL_SERVERS=1 $(VENV_PYTHON) -m pytest -q bindings/python/tests/test_workers.py

FREE_THREADED_PYTHON ?= python3.14t
FREE_THREADED := $(CURDIR)/target/free-threaded
FREE_THREADED_TESTS := threads leading locks keys config recipes discovery exit

# pip builds the package as it does for a user, because the stable ABI does not cover this interpreter.
part-python-free-threaded: debug
	$(call need,$(FREE_THREADED_PYTHON) --version,install a free-threaded Python and set FREE_THREADED_PYTHON)
	$(FREE_THREADED_PYTHON) -m venv $(FREE_THREADED)/venv
	CARGO_TARGET_DIR=$(FREE_THREADED) MATURIN_PEP517_ARGS='--profile dev' \
		$(FREE_THREADED)/venv/bin/pip install -q -c tests/constraints.txt pytest pytest-timeout ./bindings/python
	$(FREE_THREADED)/venv/bin/pytest -q $(FREE_THREADED_TESTS:%=bindings/python/tests/test_%.py)
