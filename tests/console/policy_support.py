"""A policy for the service of the `traffic` fixture, and the addresses of the pages that show it."""

from urllib.parse import urlencode

from console_support import api

DOCUMENT = """\
# Owned by the checkout team.
service: orders
subsets: {stable: "version=1", canary: "version=2"}

call: {timeout: 2s}

routes:
  - name: main
    to:
      - {subset: canary, weight: 0}     # raise with care
      - {subset: stable, weight: 100}
"""


def apply(server, namespace, text=DOCUMENT, service="orders", user=None, **options):
    """Returns the document's revision."""
    query = urlencode({"namespace": namespace} | options)
    return api(server, "PUT", f"/v1/policies/{service}?{query}", text, user)["changes"][0]["revision"]


def stored(server, namespace, service="orders", **options):
    return api(server, "GET", f"/v1/policies/{service}?namespace={namespace}", **options)


def address(page, namespace, service="orders", **more):
    return f"/{page}?{urlencode({'namespace': namespace, 'service': service} | more)}"


def button(place, name):
    return place.get_by_role("button", name=name, exact=True)


def confirm(page, name):
    """Presses the open dialog's button, and waits until the dialog has closed."""
    dialog = page.get_by_role("dialog")
    button(dialog, name).click()
    dialog.wait_for(state="detached")


def refresh(page):
    """Saves the wait for the next poll: a page that becomes visible refreshes at once."""
    page.evaluate("dispatchEvent(new Event('visibilitychange'))")
