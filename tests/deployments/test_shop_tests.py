"""The shop's own tests pass with the installed packages."""

import sys

import pytest
from servers import run
from shop import Shop

COMMANDS = {"python": (sys.executable, "-m", "pytest"), "node": ("node", "--test", "storefront.test.mjs")}


@pytest.mark.parametrize("language", COMMANDS)
def test_the_shops_tests_pass(language):
    run(*COMMANDS[language], cwd=Shop.directory)
