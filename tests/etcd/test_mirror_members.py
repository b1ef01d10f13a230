"""A running mirror outlives the members at the addresses that it was given."""

from servers import QUORATE, TIMEOUT, until


def test_a_mirror_follows_both_sides_to_new_members(servers):
    old = [servers.start("serve") for _ in range(2)]
    mirror = servers.spawn("mirror", QUORATE, "mirror", "--from", old[0].client, "--to", old[1].client)
    mirror.until("it has attached", lambda: old[1].client in old[0].quorate("standby", "list").stdout)
    source, standby = new = [servers.member("serve", "--join", one.peer).start().wait() for one in old]
    for before, after in zip(old, new, strict=True):
        mirror.until("it knows the new member", lambda after=after: after.client in mirror.output())
        until("it votes", lambda after=after: "learner" not in after.quorate("member", "list").stdout)
        after.quorate("member", "remove", before.name, "--request-timeout", TIMEOUT)
        before.kill()
    source.wait().quorate("put", "k", "mirrored")
    mirror.until("it has arrived", lambda: "mirrored" in standby.quorate("get", "k", check=False).stdout)
    mirror.until("it warns of its flags", lambda: f"change them to {source.client}" in mirror.output())
    mirror.until("the source knows", lambda: old[1].client not in source.quorate("standby", "list").stdout)

    # The mirror's --from leads nowhere, so the source has to demote itself.
    assert standby.client in source.quorate("standby", "list").stdout
    standby.quorate("standby", "promote")
    assert mirror.process.wait(TIMEOUT) == 1
    until("the source is demoted", lambda: source.quorate("put", "key", "value", check=False).returncode)
