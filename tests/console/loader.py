"""Fills a server with many services, and one service with many instances.

To try the console with them: python tests/console/loader.py 127.0.0.1:2379
"""

import contextlib
import http.client
import json
import sys


def load_registry(address, namespace="load", services=10_000, instances=10_000):
    """Registers `service-00000` and so on with one instance each, and `large` with `instances`. They stay for an hour.

    Every hundredth instance of each kind is down. Authentication must be off.
    """
    with contextlib.closing(http.client.HTTPConnection(address, timeout=60)) as connection:

        def register(service, n):
            body = {
                "address": f"10.{n >> 16}.{n >> 8 & 255}.{n & 255}:8080",
                "zone": f"zone-{n % 3}",
                "version": f"1.{n % 2}",
                "metadata": {"rack": f"r{n % 50}"},
                "status": "down" if n % 100 == 99 else "up",
                "ttl": "1h",
            }
            path = f"/v1/services/{service}/instances/i-{n:05}?namespace={namespace}"
            connection.request("PUT", path, json.dumps(body).encode())
            response = connection.getresponse()
            text = response.read()
            assert response.status == 200, text

        for n in range(services):
            register(f"service-{n:05}", n)
        for n in range(instances):
            register("large", n)


if __name__ == "__main__":
    load_registry(sys.argv[1])
