"""What programs and operators do every day. Each step changes the model, and then the installation."""

import random

from apis import CLIENT, request, retry
from model import HOME, Instance
from providers import PROVIDERS


def register(world, judge, service, host, port, api, zone, port_only):
    app = world.apps[host % len(world.apps)]
    new = Instance(HOME, service, app.host, port, zone, api)
    if not app.works:
        return
    for old in [one for one in world.providers if (one.service, one.address) == (service, new.address)]:
        remove(world, old)
        judge.agree()
    world.model.instances.add(new)
    world.model.changing()
    world.providers[new] = PROVIDERS[api](app, new, port_only)
    world.providers[new].start()


def remove(world, instance):
    world.model.instances.discard(instance)
    world.model.changing()
    world.providers.pop(instance).stop()


def _choose(world, judge, which):
    """An instance that every node knows: another node's request could overtake its registration."""
    judge.discovery()
    known = sorted(one for one, provider in world.providers.items() if provider.app.works)
    return known and known[which % len(known)]


def deregister(world, judge, which):
    if instance := _choose(world, judge, which):
        remove(world, instance)


def fall_silent(world, judge, which):
    """A provider stops its heartbeats or fails its check, and deregisters only after it has left every view."""
    if instance := _choose(world, judge, which):
        world.model.instances.discard(instance)
        world.model.changing()
        world.providers[instance].fall_silent()
        judge.discovery()
        remove(world, instance)


def toggle_override(world, judge, by, which):
    override = (by, "ab"[which] if by == "zone" else world.apps[which].host)
    world.model.overrides ^= {override}
    world.model.changing()
    world.home.command(f"override {'out' if override in world.model.overrides else 'clear'} --{by} {override[1]}")


def toggle_drain(world, judge):
    if world.other:
        world.model.drained ^= True
        world.model.changing()
        world.home.command(f"link {'drain' if world.model.drained else 'restore'} --over 0")


def toggle_right(world, judge):
    """A mirror copies no rights, so the manual has the operator repeat the change on the standby."""
    if world.home.credentials:
        world.model.guest_may_read ^= True
        change = "grant-service guest discover" if world.model.guest_may_read else "revoke-service guest"
        for cluster in filter(None, (world.home, world.standby)):
            cluster.command(f"role {change} shop")


def _publish(world, subject, path, body):
    world.model.versions[subject] += 1
    node = random.choice([node for node in (*world.home.members, *world.edges) if node.works])
    retry("no write", lambda: request(node, CLIENT, "PUT", path, body(world.model.versions[subject])))


def policy(world, judge):
    def body(number):
        routes = [{"name": f"v{number}", "match": {"labels": {"group": ["beta"]}}, "to": [{"subset": "a"}]}]
        return {"service": "shop", "subsets": {"a": "zone=a"}, "routes": routes}

    _publish(world, "policy", "/v1/policies/shop", body)


def document(world, judge):
    _publish(world, "document", "/v1/configs/app.yaml", lambda number: {"content": f"number: {number}\n"})


def compact(world, judge):
    world.home.command("compact --keep 5")
    world.home.command("defrag")


def perform(world, judge, do, **arguments):
    globals()[do](world, judge, **arguments)
