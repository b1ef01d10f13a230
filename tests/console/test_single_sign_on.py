"""Logging in at an identity provider."""

import pytest
from console_support import FAST, check_accessibility
from issuer import Issuer, person, set_up
from playwright.sync_api import expect


@pytest.fixture(scope="module")
def issuer(module_servers):
    return Issuer(module_servers)


@pytest.fixture(scope="module")
def server(module_servers, issuer):
    return set_up(module_servers.start("serve", *FAST, *issuer.flags))


def sign_in(page, issuer, expected):
    page.get_by_role("button", name="Use single sign-on").click()
    expect(page.get_by_role("main").get_by_text(expected)).to_be_visible()
    page.problems[:] = [one for one in page.problems if not one.startswith(f"a request to {issuer.url}/authorization")]


def test_a_login_returns_to_its_page_and_a_failure_is_shown(server, issuer, visit):
    page = visit(server, "/access?from=here")
    for issuer.person, expected in (None, "access_denied"), (person("eve"), "has no role"):
        sign_in(page, issuer, expected)
    check_accessibility(page)
    issuer.person = person("ann", "dev")
    sign_in(page, issuer, "sso:ann@example.com")
    assert page.url == f"{server.url}/ui/access?from=here"
    assert page.evaluate("[document.cookie, sessionStorage.getItem('quorate-sso')]") == ["", None]


def test_a_redirect_of_somebody_elses_login_is_ignored(server, visit):
    page = visit(server, "/callback?code=stolen&state=theirs")
    expect(page.get_by_text("did not begin in this tab")).to_be_visible()
    assert page.url == f"{server.url}/ui/"


def test_root_sees_how_users_log_in(server, visit):
    expect(visit(server, "/access", user="root").get_by_text("Service account prod/shop")).to_be_visible()
