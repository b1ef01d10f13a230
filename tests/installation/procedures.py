"""The manual's procedures, step by step. None of them touches an edge node's host or the other region."""

import copy
import json
import shutil
import time
from pathlib import Path

import apis
import operation_steps as operations
from apis import CLIENT, expect, request, retry, status_of
from fault_steps import lose
from model import require


def _interrupt(world, judge, apps):
    """These applications may be without a server for longer than their TTLs."""
    judge.holders -= set(apps)
    world.model.unreachable |= {app.host for app in apps}
    world.model.changing()


def _redeploy(world, judge, app):
    """Gives an application the present addresses and credentials."""
    _interrupt(world, judge, [app])
    with app.mutex:
        app.connect()
        world.model.redeployed.add(app)
        for subject in world.model.versions:
            world.model.highest.pop((app.name, subject), None)
    for instance, provider in world.providers.items():
        if provider.app is app and instance.api == "sdk":
            provider.start()


def replace_members(world, judge):
    home, former = world.home, world.home.members
    for old in former:
        home.join(votes=old.votes)
        if old is former[1]:
            _redeploy(world, judge, world.apps[0])
        home.command(f"slots drain {old.name} --wait")
        old.is_up = False
        home.members = home.members[1:]
        home.command(f"member remove {old.name}")
        old.process.wait(apis.HEALING_SECONDS)
    _redeploy(world, judge, world.apps[0])


def drain_member(world, judge):
    member = world.home.members[0]
    world.home.command(f"slots drain {member.name} --wait")
    member.restart()
    judge.agree()
    world.home.command(f"slots fill {member.name}")
    world.home.command("slots --wait")


def upgrade(world, judge):
    """A standby before its primary, and members before their edge nodes."""
    _interrupt(world, judge, world.apps[1:])
    for cluster in world.clusters():
        cluster.upgrade()
    judge.discovery()
    for edge in world.edges:
        edge.restart()
    if world.mirror:
        world.mirror.stop()
        world.mirror.start()


def restart_dependents(world, judge):
    """Whatever depends on the home's addresses, CA or tokens must survive its next restart."""
    _interrupt(world, judge, world.apps[1:])
    for node in world.servers()[len(world.home.members) :]:
        node.restart()


def _disaster(world, judge):
    """Stops the home, and returns its voters' hosts. Its last fencing tokens are in no backup."""
    judge.new_token(world.home.endpoints())
    if world.standby:
        world.mirror.kill()
    lose(world, judge, world.home.members)
    # A restored cluster cannot know which clients to wait for beyond its warm-up.
    _interrupt(world, judge, world.apps)
    return [member.host for member in world.home.voters()]


def _recovered(world, judge, hosts=()):
    """A recovered cluster needs its other members, and a new standby."""
    judge.eventually([("no read", judge.read_key, world.home.members[0], api) for api in world.model.keys])
    world.grow(hosts)
    if world.standby:
        for member in world.standby.members:
            member.kill()
        world.add_standby()


def restore_snapshot(world, judge, twice=False):
    """The changes after the snapshot are lost, also at the nodes that have seen them."""
    model = world.model
    with judge.writing:
        judge.agree()
        world.home.command("snapshot save backup.db")
        saved = copy.deepcopy((model.keys, model.overrides))
        operations.toggle_override(world, judge, "host", 0)
        judge.agree()
        hosts = _disaster(world, judge)
        model.keys, model.overrides = saved
        model.changing()
        world.home.restore("backup.db", hosts)
        if twice:
            judge.new_token(world.home.endpoints())
            lose(world, judge, world.home.members)
            world.home.restore("backup.db", hosts)
        _recovered(world, judge)


def restore_backups(world, judge):
    """Each member has a backup directory of its own, and the leadership has moved and come back."""

    def is_archived(since):
        archived = world.home.leader().metric("quorate_backup_log_last_success_timestamp_seconds")
        expect(archived > since, "the archive is behind")

    first, second, _ = world.home.voters()
    with judge.writing:
        for leader in first, second, first:
            world.home.command(f"member lead {leader.name}")
            judge.eventually([("no write", judge.write_key, leader, api) for api in world.model.keys])
            judge.eventually([("log is not archived", is_archived, time.time() + 1)])
        hosts, gathered = _disaster(world, judge), Path(f"gathered{world.home.count}")
        for member in world.home.voters():
            if member.backups.exists():
                shutil.copytree(member.backups, gathered, dirs_exist_ok=True)
        world.home.restore(gathered, hosts)
        _recovered(world, judge)


def force_new_cluster(world, judge):
    with judge.writing:
        survivor = world.home.leader()
        hosts = _disaster(world, judge)
        shutil.rmtree(survivor.backups, ignore_errors=True)
        world.home.members = [survivor.start("--force-new-cluster")]
        world.home.wait()
        _recovered(world, judge, [host for host in hosts if host != survivor.host])


def promote(world, judge, returns=False):
    """If the old primary `returns`, its supervisor starts it again after the promotion, and no operator helps."""
    home, standby = world.home, world.standby
    if not standby:
        return
    with judge.writing:
        verify = ["mirror", "--verify", "--from", home.endpoints(), *world.mirror_flags]
        retry("standby differs", lambda: home.offline(*verify))
        # The edge nodes and the other region hear of a new standby within this time.
        judge.hold(world.standby_added + 15 - time.monotonic())
        _disaster(world, judge)
        standby.command("standby promote")
        if returns:
            _return_as_former_primary(world, judge)
        standby.members[0].cluster = home
        home.members, standby.members = standby.members, []
        home.copy_credentials()
        _recovered(world, judge)
    _redeploy(world, judge, world.apps[0])


def _return_as_former_primary(world, judge):
    home = world.home
    for member in home.members:
        member.start()
    flags = home.client_flags(home.endpoints())

    def is_demoted():
        token = home.offline("lock", "former", *flags, "--", "printenv", "QUORATE_LOCK_TOKEN", codes=range(13))
        require(not token, "former primary grants a lock", token)
        expect(json.loads(home.offline("standby", "--output", "json", *flags))["state"] == "standby", "it is a primary")

    retry("former primary is not demoted", is_demoted)
    for member in home.members:
        member.kill()


def rotate_ca(world, judge):
    home = world.home
    if home.credentials:
        for step in "add", "switch", "drop":
            home.command(f"cert ca {step}")
            home.command(f"cert issue --for-user root --out {home.credentials}")
            judge.agree()


def pass_a_year(world, judge):
    """The operator does what `doctor` and the alert ask for, three weeks before the edge nodes' token expires."""

    def has_renewed(cluster):
        cluster.copy_credentials()
        for member in cluster.members:
            member.idle.clear()
            request(member, CLIENT, "GET", "/v1/me")

    def advance(days):
        # In real time, certificates are renewed long before they expire.
        _interrupt(world, judge, world.apps if home.credentials else [])
        world.hosts.advance(days)
        judge.eventually([("certificate is not renewed", has_renewed, cluster) for cluster in world.clusters()])
        judge.settle()

    def warns(command):
        expect("token" in home.command(command, codes=(0, 10)), f"{command} does not name the token")

    home = world.home
    advance(344)
    if home.credentials:
        judge.eventually([("expiry is not announced", warns, command) for command in ("doctor", "alerts")], 120)
        for token in json.loads(home.command("token list --output json")):
            home.command(f"token extend {token['id']} --ttl 387d")
    advance(22)


def copy_for_staging(world, judge):
    home, staging = world.home, world.cluster(f"staging{len(world.hosts.unused)}-")
    home.command("snapshot save staging.db")
    (member,) = staging.restore("staging.db", [None], "--staging").members
    links = retry("no read", lambda: request(member, CLIENT, "GET", "/v1/links"))
    require(not links["imports"] and not links["exports"], "staging has links", links)
    if home.credentials:
        for node, foreign in (home.members[0], staging), (member, home):
            status = status_of(node, CLIENT, "GET", "/v1/users", certificate=foreign.credentials)
            require(status != 200, "staging shares credentials", f"{node.name} accepts {foreign.credentials}")
    staging.command(f"persistent add cart {member.host}:1")
    judge.agree()
    member.kill()
