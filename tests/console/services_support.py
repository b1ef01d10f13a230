"""Calls of the routes behind the Services pages."""

from urllib.parse import quote, urlencode

from console_support import api


class Registry:
    """One namespace of one server, as one user sees it."""

    def __init__(self, server, namespace, user=None):
        self.server, self.namespace, self.user = server, namespace, user

    def call(self, method, path, body=None, status=200, **query):
        query = urlencode({"namespace": self.namespace} | query)
        return api(self.server, method, f"{path}?{query}", body, self.user, status)

    def register(self, service, id, **fields):
        self.call("PUT", f"/v1/services/{service}/instances/{quote(id, safe='')}", {"ttl": "1h"} | fields)

    def deregister(self, service, id):
        self.call("DELETE", f"/v1/services/{service}/instances/{quote(id, safe='')}")

    def services(self, **query):
        return self.call("GET", "/v1/inventory/services", **query)

    def instances(self, service, **query):
        return self.call("GET", f"/v1/inventory/services/{service}/instances", **query)

    def states(self, service, **query):
        return {one["id"]: one["state"] for one in self.instances(service, **query)["instances"]}

    def timeline(self, service, **query):
        return self.call("GET", f"/v1/inventory/services/{service}/timeline", **query)

    def discovered(self, service):
        """The weights that callers see, by instance ID."""
        return {one["id"]: one["weight"] for one in self.call("GET", f"/v1/services/{service}")["instances"]}

    def override(self, target, effect="out_of_service", value=None, clear=False, status=200, **query):
        body = {"target": {"namespace": self.namespace} | target, "effect": effect, "value": value}
        path = f"/v1/overrides{'/clear' if clear else ''}?{urlencode(query)}"
        return api(self.server, "POST", path, body, self.user, status)

    def persist(self, service, id, probe=None, **query):
        body = {"instance": {}, "probe": probe}
        return self.call("PUT", f"/v1/services/{service}/persistent/{id}", body, **query)
