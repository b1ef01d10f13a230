"""The list of the routes of Consul, Nacos and Eureka that were called but are not served."""

from migration_support import Eureka, Nacos, cluster
from servers import fetch


def test_doctor_adds_up_the_unserved_calls_of_all_members(servers):
    members, consul = cluster(servers, 2), servers.address()
    members[1].stop()
    members[1].env = {"QUORATE_LISTEN_CONSUL": consul}
    members[1].start().wait()
    for member in members:
        Eureka(member.wait().eureka).http("PUT", "asg/hidden/status")
        Nacos(member.nacos).http("GET", "v1/core/cluster/nodes", accessToken="hidden")
    fetch(f"http://{consul}/v1/acl/token/hidden")
    notes = members[0].quorate("doctor", check=False).stderr
    for route in "PUT /eureka/asg (2 calls)", "/v1/core/cluster/nodes (2 calls)", "GET /v1/acl/token (1 call)":
        assert route in notes
    assert "hidden" not in notes
