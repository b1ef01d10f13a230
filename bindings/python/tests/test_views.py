"""Views share the instances that did not change."""

import random

from servers import until


def test_views_follow_random_changes_and_reuse_the_rest(client, name):
    draw, held, weights, before = random.Random(1), {}, {}, ()

    def current():
        view = client.discover(name)
        return [(one.id, one.weight) for one in view.instances] == sorted(weights.items()) and view

    for weight in range(20):
        for address in (f"h:{port}" for port in draw.sample(range(1, 12), 3)):
            if address in held and draw.random() < 0.5:
                held.pop(address).deregister()
                del weights[address]
            else:
                held[address], weights[address] = client.register(name, address, weight=weight, keep=True), weight
        after = until("the view is current", current).instances
        assert type(after) is tuple
        assert all(old is new for old in before for new in after if old == new)
        before = after
