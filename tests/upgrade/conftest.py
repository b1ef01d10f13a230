import pytest
from releases import OLD


@pytest.fixture(scope="session", autouse=True)
def released_server():
    assert OLD, "QUORATE_RELEASED must name a release's server: run `make upgrade-test`"
