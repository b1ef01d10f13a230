import pytest
import quorate
from releases import NEW_PYTHON, OLD
from servers import run


@pytest.fixture(scope="session", autouse=True)
def released_server_and_sdk():
    assert OLD, "QUORATE_RELEASED must name a release's server: run `make upgrade-test`"
    new_sdk = run(*NEW_PYTHON, "-c", "import quorate; print(quorate.__file__)").stdout.strip()
    assert quorate.__file__ != new_sdk, "PYTHONPATH must have the release's SDK: run `make upgrade-test`"
