"""kubectl accepts the kubeconfigs that the sync is tested with, and presents the identities that those tests expect."""

import os

from kubeconfig_forms import EXPIRED, VALID, Setup, every_form
from kubernetes_mock import pki
from kubernetes_support import Sync
from servers import TOOLS, run

__all__ = ["pki"]


def kubectl(setup):
    env = os.environ | setup.env | {"KUBECONFIG": str(setup.config), "HOME": str(setup.config.parent)}
    run(TOOLS / "kubectl/bin/kubectl", "get", "--raw", "/apis/discovery.k8s.io/v1/endpointslices", env=env)


@every_form
def test_kubectl_presents_the_expected_identity(servers, pki, form):
    setup = Setup(servers, pki, form)
    kubectl(setup)
    assert setup.seen() == setup.expected


def test_kubectl_continues_with_the_refresh_token_that_the_sync_saved(servers, pki):
    setup = Setup(servers, pki, "expired ID token")
    Sync(servers, servers.start("serve"), setup.config, "--cluster", "east").until_synced().program.stop()
    setup.config.write_text(setup.config.read_text().replace(VALID, EXPIRED))
    kubectl(setup)
    assert len(setup.refreshes) == 2
