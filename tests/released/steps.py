"""The changes that the examples of the last release's manual need on this build. A new release empties the list."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Step:
    page: str
    #: `old` is replaced with `new` in the page's examples, and in the lines of their output.
    old: str
    new: str
    #: Words of the upgrade step in the newest section of CHANGELOG.md.
    words: str

    def __str__(self) -> str:
        return f"{self.page}:{self.old.strip()}"


STEPS = [
    Step("docs/guides/consul-clients.md", " --protocol-rules exact", "", "Remove `--protocol-rules`"),
    Step("docs/guides/admission.md", "callers:\n", "callers:\n  verified: false\n", "Add `verified: false`"),
    Step("docs/guides/envoy-sidecar.md", "callers: {", "callers: {verified: false, ", "Add `verified: false`"),
    # The example reads one cluster's cache with another's endpoints.
    Step("docs/guides/discovery.md", '"127.0.0.1:2479"]', '"127.0.0.1:2379"]', "with the endpoints"),
    Step("docs/guides/discovery.md", "snapshot 10.0.0.5", "live 10.0.0.5", "with the endpoints"),
    Step("docs/guides/queues.md", "OPEN  KIND", "OPEN  PAUSED", "`paused` in place of `kind`"),
    Step("docs/guides/queues.md", "true  fifo", "true  false ", "`paused` in place of `kind`"),
    Step("docs/operations/upgrading.md", "8                8          8", "9 ... 9", "at cluster version 9"),
    Step("docs/operations/backup-and-restore.md", "save survivor.db", "save survivor.db --stale", "save --stale"),
    Step("docs/operations/standby.md", " --at-revision 1000000003", "", "raise the revision"),
    Step("docs/operations/standby.md", "to revision 1000000003", "to revision ...", "raise the revision"),
    Step("docs/operations/standby.md", "at revision 1000000003", "at revision ...", "raise the revision"),
]
