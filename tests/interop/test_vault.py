"""Three Vault servers use Consul's API for storage, their election and registration. Clients find them by DNS."""

import json

import dns.message
import dns.query
from consul_fleet import DNS_PORT, start_fleet
from servers import TIMEOUT, TOOLS, fetch, until

PORT = 8200
#: Without the variable, a database driver in Vault looks for the clouds' metadata services.
VAULT = "SNOWFLAKE_DISABLE_PLATFORM_DETECTION=true", TOOLS / "vault/bin/vault"
CONFIG = """
storage "consul" {}
service_registration "consul" {}
listener "tcp" {
  address     = "ADDRESS"
  tls_disable = true
}
api_addr      = "http://ADDRESS"
disable_mlock = true
"""


def start_vault(host):
    (host.directory / "vault.hcl").write_text(CONFIG.replace("ADDRESS", f"{host.ip}:{PORT}"))
    vault = host.spawn("vault", *VAULT, "server", "-config=vault.hcl")
    vault.until("Vault responds", lambda: fetch(f"http://{host.ip}:{PORT}/v1/sys/seal-status")[0] == 200)
    return vault


def call(host, path, body=None, token=""):
    body = None if body is None else json.dumps(body)
    status, text = fetch(f"http://{host.ip}:{PORT}/v1/{path}", body, headers={"X-Vault-Token": token})
    assert status in (200, 204), text
    return text and json.loads(text)


def resolve(host, name, kind="A"):
    response = dns.query.udp(dns.message.make_query(name, kind), host.ip, timeout=10, port=DNS_PORT)
    return [record for records in response.answer for record in records]


def expect_addresses(host, name, expected):
    ips = {one.ip for one in expected}
    until(f"{name} is {ips} at {host.name}", lambda: {record.address for record in resolve(host, name)} == ips)


def elected(hosts):
    """Waits until one of these hosts is active, and the DNS of each has the roles of exactly these."""

    def leaders():
        return [host for host in hosts if call(host, "sys/leader")["is_self"]]

    # A dead leader's session and lock delay last for up to 45 seconds.
    (active,) = until("one is active", leaders, 2 * TIMEOUT, max_pause=0.5)
    for host in hosts:
        expect_addresses(host, "active.vault.service.consul", [active])
        expect_addresses(host, "standby.vault.service.consul", set(hosts) - {active})
    return active


def test_a_standby_takes_over_with_the_secrets(servers):
    hosts = start_fleet(servers)
    vaults = {host: start_vault(host) for host in hosts}
    keys = call(hosts[0], "sys/init", {"secret_shares": 1, "secret_threshold": 1})
    token, unseal = keys["root_token"], {"key": keys["keys"][0]}
    for host in hosts:
        call(host, "sys/unseal", unseal)
    first = elected(hosts)
    (record,) = resolve(first, "active.vault.service.dc1.consul", "SRV")
    assert record.port == PORT
    expect_addresses(first, record.target, [first])
    call(first, "sys/mounts/secret", {"type": "kv"}, token)
    call(first, "secret/db", {"password": "first"}, token)

    # The process dies, and its edge node stays.
    vaults[first].kill()
    second = elected(set(hosts) - {first})
    assert call(second, "secret/db", token=token)["data"] == {"password": "first"}
    call(second, "secret/db", {"password": "second"}, token)

    # It returns as a standby.
    start_vault(first)
    call(first, "sys/unseal", unseal)
    assert elected(hosts) is second

    # A whole host dies.
    second.edge.kill()
    vaults[second].kill()
    third = elected(set(hosts) - {second})
    assert call(third, "secret/db", token=token)["data"] == {"password": "second"}
