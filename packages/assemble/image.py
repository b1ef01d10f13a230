"""The server's image: buildah builds deploy/container/Containerfile, and the result becomes one archive.

The archive is an OCI image layout with Docker's manifest.json added, so that Docker's older image store reads it too.
"""

import hashlib
import io
import json
import subprocess
import tarfile
import tempfile
from pathlib import Path

from . import notices
from .build import REPOSITORY, Binaries, Build
from .server_files import copy
from .tarball import TIMESTAMP
from .tools import installed, sysroot

CONTAINERFILE = REPOSITORY / "deploy/container/Containerfile"
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
MANIFEST = "application/vnd.oci.image.manifest.v1+json"


def build_image(build: Build, binaries: Binaries, scratch: Path) -> Path:
    """Builds the Containerfile with no daemon and no registry. Returns a directory with the manifest and the blobs."""
    policy = scratch / "policy.json"
    policy.write_text(json.dumps({"default": [{"type": "insecureAcceptAnything"}]}))
    # A copy, so that the files' modes do not depend on the checkout's umask.
    context = scratch / "context"
    for path in [REPOSITORY / "LICENSE", *CONTAINERFILE.parent.rglob("*")]:
        if path.is_file():
            copy(path, context / path.relative_to(REPOSITORY))
    copy(installed("ssl/cacert.pem"), context / "cacert.pem")
    notices.write(context, "quorate-server")
    # No step uses the network, but buildah does not start without its network helper.
    buildah = ["env", f"CONTAINERS_HELPER_BINARY_DIR={installed('lib/podman/netavark').parent}", "buildah"]
    buildah += [f"--root={scratch}/storage", f"--runroot={scratch}/run", "--storage-driver=vfs"]
    common = ["--quiet", f"--signature-policy={policy}"]
    options = [
        f"--file={CONTAINERFILE}",
        f"--platform=linux/{ARCHITECTURES[binaries.arch]}",
        f"--build-arg=VERSION={build.version}",
        f"--build-context=server={binaries.directory}",
        f"--build-context=glibc={sysroot(binaries.arch)}",
        f"--timestamp={TIMESTAMP}",
        # With its OCI format, buildah drops the health check.
        "--format=docker",
        "--isolation=chroot",
        "--pull=never",
        "--identity-label=false",
        "--tag=quorate",
    ]
    image = scratch / "image"
    try:
        subprocess.check_output([*buildah, "build", *common, *options, str(context)])
        subprocess.check_output([*buildah, "push", *common, "--disable-compression=false", "quorate", f"dir:{image}"])
    finally:
        # Without root, the files belong to subordinate users, and only buildah can delete them.
        subprocess.run([*buildah, "rmi", "--all", "--force"], stdout=subprocess.DEVNULL, check=False)
    return image


def layout(image: Path, version: str) -> dict[str, bytes]:
    """The archive's files, by name."""
    files: dict[str, bytes] = {}

    def name(content: bytes) -> str:
        return f"blobs/sha256/{hashlib.sha256(content).hexdigest()}"

    def add(media_type: str, content: bytes) -> dict[str, object]:
        files[name(content)] = content
        return {"mediaType": media_type, "digest": f"sha256:{Path(name(content)).name}", "size": len(content)}

    built = json.loads((image / "manifest.json").read_text())
    config, *layers = (
        (image / blob["digest"].removeprefix("sha256:")).read_bytes() for blob in [built["config"], *built["layers"]]
    )
    manifest = {
        "schemaVersion": 2,
        "mediaType": MANIFEST,
        "config": add("application/vnd.oci.image.config.v1+json", config),
        "layers": [add("application/vnd.oci.image.layer.v1.tar+gzip", layer) for layer in layers],
    }
    reference = f"docker.io/library/quorate:{version}"
    entry = add(MANIFEST, json.dumps(manifest).encode()) | {
        "platform": {"os": "linux", "architecture": json.loads(config)["architecture"]},
        "annotations": {"io.containerd.image.name": reference, "org.opencontainers.image.ref.name": reference},
    }
    documents = {
        "oci-layout": {"imageLayoutVersion": "1.0.0"},
        "index.json": {"schemaVersion": 2, "manifests": [entry]},
        "manifest.json": [{"Config": name(config), "RepoTags": [f"quorate:{version}"], "Layers": [*map(name, layers)]}],
    }
    return files | {path: json.dumps(document).encode() for path, document in documents.items()}


def assemble(build: Build) -> None:
    if build.quick:
        return
    for binaries in build.binaries:
        with tempfile.TemporaryDirectory() as scratch:
            files = layout(build_image(build, binaries, Path(scratch)), build.version)
        with tarfile.open(build.out / f"quorate-image-{build.version}-linux-{binaries.arch}.oci.tar", "w") as archive:
            for path, content in files.items():
                entry = tarfile.TarInfo(path)
                entry.size, entry.mtime = len(content), TIMESTAMP
                archive.addfile(entry, io.BytesIO(content))
