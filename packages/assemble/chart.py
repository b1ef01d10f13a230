"""Packages the Helm chart. A chart archive is a gzipped tar of the chart's directory, so helm is not needed."""

import gzip
import io
import tarfile

from .build import REPOSITORY, Build
from .tarball import TIMESTAMP

CHART = REPOSITORY / "deploy/helm/quorate"


def assemble(build: Build) -> None:
    # The chart is also installed from a checkout, so its own file must have the version.
    lines = (CHART / "Chart.yaml").read_text().splitlines()
    for line in (f"version: {build.version}", f'appVersion: "{build.version}"'):
        if line not in lines:
            raise SystemExit(f"{CHART}/Chart.yaml must have the line: {line}")

    files = {str(path.relative_to(CHART)): path for path in CHART.rglob("[!.]*") if path.is_file()}
    files["LICENSE"] = REPOSITORY / "LICENSE"
    # The npm package has the name that `helm package` would choose.
    with (
        gzip.GzipFile(build.out / f"quorate-chart-{build.version}.tgz", "wb", mtime=0) as compressed,
        tarfile.open(fileobj=compressed, mode="w") as archive,
    ):
        for name, path in sorted(files.items()):
            content = path.read_bytes()
            entry = tarfile.TarInfo(f"quorate/{name}")
            entry.size, entry.mtime = len(content), TIMESTAMP
            archive.addfile(entry, io.BytesIO(content))
