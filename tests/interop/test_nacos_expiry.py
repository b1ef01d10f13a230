"""The end of an instance's update, which takes over a minute."""

import time

from migration_support import Nacos, cluster
from servers import until


def test_an_update_ends_after_its_instance_although_its_member_is_lost(servers):
    members = cluster(servers, 3)
    lost, api, other = (Nacos(member.nacos) for member in members)
    for port in 1, 2:
        api.instance("POST", "web", port)
        until("it has spread", lambda port=port: port in lost.hosts("web"))
        lost.instance("PUT", "web", port, enabled="false")
    api.instance("DELETE", "web", 1)
    members[0].kill()
    # Only a registration shows whether the update is left, and that would keep it.
    time.sleep(80)
    api.instance("POST", "web", 1)
    until("only the successor takes calls", lambda: list(other.hosts("web")) == [1])
