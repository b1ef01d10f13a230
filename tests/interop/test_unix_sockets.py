"""etcdctl 3.7 on Unix sockets. Older Go clients send a path as `:authority`, which HTTP/2 does not allow."""

import pytest
from servers import ETCDCTL, QUORATE, run


@pytest.mark.parametrize("url", ["unix://localhost:2379", "unix://relative.sock", "unix://DIR/a.sock", "unixs://DIR/s"])
def test_etcdctl_writes_and_reads(servers, tmp_path_factory, url):
    url = url.replace("DIR", str(tmp_path_factory.mktemp("s")))
    urls = ["--listen-client-urls", url, "--advertise-client-urls", url, "--listen-peer-urls", "unix://peer:1"]
    server = servers.spawn("server", QUORATE, "etcd", *urls, "--auto-tls")
    server.until("it is ready", lambda: "ready to serve" in server.output())
    tls = ["--insecure-skip-tls-verify"] if url.startswith("unixs") else []
    etcdctl = [ETCDCTL, "--endpoints", url, "--command-timeout=30s", "--dial-timeout=30s", *tls]
    run(*etcdctl, "put", "key", "value", cwd=servers.directory)
    assert run(*etcdctl, "get", "key", cwd=servers.directory).stdout == "key\nvalue\n"
    assert url in run(*etcdctl, "member", "list", cwd=servers.directory).stdout
