"""The runner moves examples to loopback, so it cannot notice one that a real machine would refuse to start."""

import re

import pytest
from pages import ROOT, TOKENS, manual

EXPOSED = re.compile(r"quorate (serve|edge) .*--listen-\S+ (10\.|0\.0\.0\.0)")
PROTECTED = re.compile(r"--(secure|insecure|join-token-file|peer-trusted-ca-file)\b")


@pytest.mark.parametrize("page", manual(), ids=lambda page: str(page.relative_to(ROOT)))
def test_a_server_beyond_loopback_is_protected_or_says_that_it_is_not(page):
    blocks = (token["code"] for token in TOKENS.finditer(page.read_text()) if token["fence"])
    before_consent = "".join(blocks).partition("export QUORATE_INSECURE=true")[0]
    commands = before_consent.replace("\\\n", " ").splitlines()
    assert not [line for line in commands if EXPOSED.search(line) and not PROTECTED.search(line)]
