"""The wait of a member that starts while the others are down. The registry's simulations check how it ends."""

import re
import socket

from servers import until


def test_the_wait_is_shown_and_is_long_only_while_another_member_may_have_clients(servers):
    last, other, _ = members = servers.cluster("serve", 3, "--registry-warm-up", "10m")
    for member in members:
        member.kill()
    last.start().wait(quorum=False)

    def expect(reason, text):
        series = f'quorate_registry_slots_incomplete{{reason="{reason}"}} 1024'
        until(f"the reason is {reason}", lambda: series in last.http("/metrics")[1])
        until("status shows it", lambda: re.search(text, last.quorate("status", check=False).stdout))

    expect("grace_period", r"registry incomplete: 1024 slots wait up to 9m\w* for clients")
    # As behind a firewall that rejects only the peer port.
    host, port = other.client.split(":")
    with socket.create_server((host, int(port))):
        expect("replica_unreachable", r"wait up to 3h\w* for an unreachable replica")
        until("it is a finding", lambda: '"registry_incomplete"' in last.http("/v1/cluster")[1])
    expect("grace_period", "for clients")
