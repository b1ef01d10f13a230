"""Edge nodes in `quorate status` and in the HTTP API, and the settings of the systemd unit."""

import json
import re
import socket
from urllib.parse import urlencode

from edge_support import FLAGS, Edge, edge, upstream
from servers import QUORATE, ROOT, TIMEOUT, run, until

#: Users' text, with the separator of the cursor.
ODD = "a/<b> \x1b[31m"


def cluster_of(server):
    return json.loads(server.quorate("status", "--output", "json").stdout)[0]["cluster"]


def page(server, **query):
    return json.loads(server.http(f"/v1/cluster/edges?{urlencode(query)}")[1])


def test_status_and_the_http_api_list_the_edge_nodes_of_all_members(servers):
    members = servers.cluster("serve", 2, *FLAGS)
    assert len(members[0].quorate("status").stdout.splitlines()) == 3
    assert cluster_of(members[0])["edges"] == []

    taking = edge(servers, members[1], "--take-clients", "--zone", "north")
    others = [Edge(servers, members[0], "--client-threads", "1") for _ in range(20)]
    for one in others[:3]:
        one.command[3] = ODD
    for one in [one.start() for one in others]:
        one.wait()
    edges = cluster_of(members[0])["edges"]
    assert len(edges) == 21
    (listed,) = [one for one in edges if one["takes_clients"]]
    assert (listed["name"], listed["zone"], listed["addresses"]) == (taking.name, "north", [taking.client])
    assert (listed["id"], listed["upstream"]) == (taking.ready()["edge_id"], upstream(taking, members).name)

    text = members[0].quorate("status").stdout
    assert "\nedge nodes: 21, taking clients: 1, sessions: 0\n" in text and "\x1b" not in text
    assert text.endswith("\nand 1 more; --all-edges lists them\n")
    whole = taking.quorate("status", "--all-edges").stdout
    assert all(one["addresses"][0] in whole for one in edges) and "more;" not in whole

    # The first page ends among the edge nodes that share a name.
    pages = [page(members[1], limit=2)]
    while "next" in pages[-1]:
        pages.append(page(members[1], limit=2, after=pages[-1]["next"]))
    assert [one["id"] for each in pages for one in each["edges"]] == [one["id"] for one in edges]
    assert [one["name"] for one in page(taking, search="NORTH 127.")["edges"]] == [taking.name]
    assert members[0].http("/v1/cluster/edges?after=x")[0] == 400

    taking.kill()
    until("it is gone", lambda: len(cluster_of(members[0])["edges"]) == 20)
    members[1].kill()
    until("the list is partial", lambda: page(members[0])["unreachable"] == [members[1].name])


def test_the_settings_of_the_systemd_unit_start_an_edge_node(servers, tmp_path):
    unit = (ROOT / "deploy/systemd/quorate-edge.service").read_text()
    example = ROOT / "deploy/systemd/edge.toml"
    unedited = run(QUORATE, "edge", "--config", example, check=False)
    assert "--join" in unedited.stderr and f"\nRestartPreventExitStatus={unedited.returncode}\n" in unit

    member = servers.start("serve", *FLAGS)
    edited = re.sub(r"#join = .*", f'join = ["{member.client}"]', example.read_text())
    (tmp_path / "edge.toml").write_text(re.sub(r"#(listen-.*):\d+", r"\1:0", edited))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(tmp_path / "notify"))
        manager.settimeout(TIMEOUT)
        node = edge(servers, None, "--config", tmp_path / "edge.toml", env={"NOTIFY_SOCKET": str(tmp_path / "notify")})
        assert manager.recv(100).split() == [b"READY=1"]
    assert node.ready().keys() >= {"dns", "consul"}
