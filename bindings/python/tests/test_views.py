"""Views share the instances that did not change."""

import dataclasses
import pickle
import random

import quorate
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
                held[address], weights[address] = client.register(name, address, weight=weight), weight
        after = until("the view is current", current).instances
        assert type(after) is tuple
        assert all(old is new for old in before for new in after if old == new)
        before = after


def large(client, name):
    held = [client.register(name, f"h:{port}") for port in range(1000, 1600)]
    until("all are listed", lambda: len(client.discover(name).instances) == 600)
    return held


def test_a_large_events_view_is_an_ordinary_value_however_late_it_is_read(client, name):
    held, events, views = large(client, name), client.watch_service(name), []
    next(events)
    for registration in held[:4]:
        registration.deregister()
        views.append(next(event for event in events if event.removed).view)
    assert [one.id for one in views[2].instances] == [one.id for one in held[3:]]
    assert len(pickle.loads(pickle.dumps(views[0])).instances) == 599
    assert len(dataclasses.replace(views[1], service="other").instances) == 598
    assert views[3] == quorate.ServiceView("default", name, client.discover(name).instances, views[3].freshness)


def test_picks_follow_single_changes_of_a_large_service(client, name):
    held, events = large(client, name), client.watch_service(name)
    next(events)

    def picked():
        return {client.pick(name).address for _ in range(1300)}

    held[7].deregister()
    next(event for event in events if event.removed)
    assert "h:1007" not in picked()
    with client.register(name, "new:1"):
        until("it is picked", lambda: "new:1" in picked())


def test_the_first_pick_by_key_agrees_with_a_new_client(client, server, name):
    held, events = large(client, name), client.watch_service(name)
    next(events)
    with quorate.Client(server.client) as other:
        held[7].deregister()
        next(event for event in events if event.removed)
        ours = [client.pick(name, hash=str(key)).id for key in range(3000)]
        until("it is gone", lambda: len(other.discover(name).instances) == 599)
        assert ours == [other.pick(name, labels={"quorate.hash": str(key)}).id for key in range(3000)]
