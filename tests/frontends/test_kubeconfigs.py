"""The Kubernetes sync connects as kubectl does. tests/interop/test_kubectl.py gives kubectl the same forms."""

import pytest
from kubeconfig_forms import EXPIRED, TOKEN, VALID, Setup, every_form
from kubernetes_mock import pki
from kubernetes_support import Sync
from servers import QUORATE, run

__all__ = ["pki"]


@pytest.fixture(scope="module")
def server(module_servers):
    return module_servers.start("serve")


@pytest.fixture
def sync(servers, server):
    """Runs a sync until it has caught up, and returns its output."""

    def once(setup):
        flags = ["--cluster", f"c{setup.api.server_port}", "--no-pods", "--ttl", 100]
        running = Sync(servers, server, setup.config, *flags, env=setup.env)
        running.program.until("a request ends", lambda: running.metric("synced") or running.metric("errors_total"))
        assert (running.metric("errors_total"), running.program.stop()) == (0, 0)
        return running.program.output()

    return once


@every_form
def test_the_api_server_sees_the_same_identity_as_from_kubectl(servers, pki, sync, form):
    setup = Setup(servers, pki, form)
    sync(setup)
    assert setup.seen() == setup.expected


def test_renewed_tokens_are_saved_through_a_link_for_the_next_start(servers, pki, sync):
    setup = Setup(servers, pki, "expired ID token")
    real = setup.config.rename(servers.directory / "real")
    real.chmod(0o600)
    setup.config.symlink_to(real)
    for refreshes in (1, 2):
        assert VALID not in sync(setup)
        assert len(setup.refreshes) == refreshes and VALID in real.read_text()
        real.write_text(real.read_text().replace(VALID, EXPIRED))
    assert setup.config.is_symlink() and real.stat().st_mode & 0o777 == 0o600


def test_a_locked_kubeconfig_is_left_alone(servers, pki, sync):
    setup = Setup(servers, pki, "expired ID token")
    before = setup.config.read_text()
    (lock := setup.config.with_suffix(".lock")).touch()
    assert "cannot save the new tokens" in sync(setup)
    assert (setup.config.read_text(), lock.exists(), len(setup.refreshes)) == (before, True, 1)


def test_an_unusable_certificate_gives_way_to_the_token(servers, pki, sync):
    setup = Setup(servers, pki, "certificate and token")
    setup.config.write_text(setup.config.read_text().replace("client.key", "stranger.key"))
    assert "using only the user's other credentials" in sync(setup)
    assert setup.seen() == TOKEN


def test_the_clusters_proxy_is_not_optional(servers, server, pki):
    setup = Setup(servers, pki, "HTTP proxy")
    setup.config.write_text(setup.config.read_text().replace(setup.proxy.address, servers.address()))
    running = Sync(servers, server, setup.config, "--cluster", "closed")
    running.until_logged("through the proxy")
    assert setup.api.requests == [] and "p%40ss" not in running.program.output()


def nested_by_aliases(levels):
    return "a1: &a1 x\n" + "".join(f"a{n + 1}: &a{n + 1} {{a: *a{n}}}\n" for n in range(1, levels))


def test_the_deepest_file_is_read_and_saved(servers, pki, sync):
    setup = Setup(servers, pki, "expired ID token")
    setup.config.write_text(nested_by_aliases(256) + setup.config.read_text())
    for _ in range(2):
        sync(setup)
        assert VALID in setup.config.read_text()


@pytest.mark.parametrize(
    "content",
    [
        "a:\n" + "- " * 257 + "x",
        nested_by_aliases(257),
        "a0: &a0 x\n" + "".join(f"a{n + 1}: &a{n + 1} [{f'*a{n},' * 9}]\n" for n in range(20)),
    ],
    ids=["depth", "depth by aliases", "aliases"],
)
def test_yaml_is_bounded(server, tmp_path, content):
    (tmp_path / "config").write_text(content)
    flags = ["--cluster", "c", "--kubeconfig", tmp_path / "config", "--endpoints", server.url]
    result = run(QUORATE, "sync", "kubernetes", *flags, check=False)
    assert (result.returncode, "too deeply" in result.stderr) == (2, True)
