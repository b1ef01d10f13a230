"""`/v1/prometheus/targets`. Its behavior with an incomplete view is tested beside that of DNS."""

import listed
import pytest
from listed import PASSWORD, register
from servers import until


@pytest.fixture(scope="module")
def server(module_servers):
    server = listed.start(module_servers)
    assert get(server).json() == []
    register(server, "web", "10.0.0.1:80", zone="a")
    register(server, "web", "10.0.0.2:80", zone="b", status="down")
    register(server, "web", "10.0.0.3:80", "shop")
    metadata = {"a.b": "dotted", "a_b": "exact", "x-é": 'say "hi"\n'}
    register(server, "db", "[fd00::1]:5432", id="one", version="1.2", weight=7, metadata=metadata)
    return server


def get(server, auth=None, **params):
    return listed.call(server, "GET", "/v1/prometheus/targets", params=params, auth=auth)


def targets(server, **options):
    return [target for group in get(server, **options).json() for target in group["targets"]]


def test_an_instance_is_a_group_with_valid_label_names(server):
    response = get(server, service="db")
    assert response.headers["content-type"] == "application/json"
    labels = {"namespace": "default", "service": "db", "id": "one", "host": "[fd00::1]", "port": "5432", "zone": ""}
    labels |= {"status": "up", "weight": "7", "version": "1.2", "metadata_a_b": "exact", "metadata_x__": 'say "hi"\n'}
    labels = {f"__meta_quorate_{name}": value for name, value in labels.items()}
    assert response.json() == [{"targets": ["[fd00::1]:5432"], "labels": labels}]


@pytest.mark.parametrize(
    "params, expected",
    [
        ({}, ["[fd00::1]:5432", "10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"]),
        ({"namespace": "shop"}, ["10.0.0.3:80"]),
        ({"service": "web"}, ["10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"]),
        ({"namespace": "default", "service": "web, db,web"}, ["[fd00::1]:5432", "10.0.0.1:80", "10.0.0.2:80"]),
        ({"select": "zone=b"}, ["10.0.0.2:80"]),
        ({"service": "nobody"}, []),
    ],
)
def test_parameters_select_targets(server, params, expected):
    assert targets(server, **params) == expected


@pytest.mark.parametrize(
    "params", [{"services": "web"}, {"service": "a b"}, {"namespace": "a b"}, {"service": "nobody", "select": "zone"}]
)
def test_an_invalid_parameter_is_rejected(server, params):
    assert get(server, **params).status_code == 400


def test_too_many_targets_are_an_error_not_a_shorter_list(servers):
    server = listed.start(servers, "--max-answer-size", "1MiB")
    for host in range(140):
        register(server, "web", f"10.0.0.{host}:80", zone=f"z{host % 2}", metadata={"padding": "x" * 8000})
    assert get(server).status_code == 429
    assert len(targets(server, select="zone=z0")) == 70


def test_overrides_and_rights_apply(servers):
    server = listed.start(servers)
    for service, host in [("web", 1), ("web", 2), ("secret", 3)]:
        register(server, service, f"10.0.0.{host}:80")
    server.quorate("override", "out", "--host", "10.0.0.2")
    until("the instance is out", lambda: targets(server) == ["10.0.0.3:80", "10.0.0.1:80"])
    as_root = listed.enable_auth(server, "prometheus", "web")
    user = ("prometheus", PASSWORD)
    assert targets(server, auth=user) == ["10.0.0.1:80"]
    assert get(server).status_code == get(server, ("prometheus", "wrong")).status_code == 401
    assert "basic_auth" in get(server).json()["next_step"]
    assert get(server, user, namespace="default", service="secret").status_code == 403
    as_root("user", "revoke-role", "prometheus", "prometheus")
    assert get(server, user).status_code == 403
