# The programs that `make package` and `make test-packages` install into target/tools.
channels: [conda-forge]
dependencies:
  # A standard library works only with the compiler of its own version.
  - rust=1.94.0
  - rust-src=1.94.0
  - rust-std-aarch64-unknown-linux-gnu=1.94.0
  - rust-std-aarch64-apple-darwin=1.94.0
  # For llvm-profdata, in the major version of that compiler's LLVM.
  - llvm-tools=21.1.8
  # For the static C library; the build machine's own binutils know only x86-64.
  - binutils_impl_linux-aarch64=2.45.1
  - kubernetes-helm=4.2.0
  - kubernetes-server=1.34.3
  - kubernetes-client=1.34.3
  - qemu-execve-aarch64=10.2.2
  - crane=0.21.6
  - docker-compose=5.5.1
  - actionlint=1.7.12
  - shellcheck=0.11.0
  - buildah=1.43.0
  - netavark=1.17.2
  - seaweedfs=4.18
  # The image's public CAs. Take the newest version for each release.
  - ca-certificates=2026.10.18
  # The image's glibc. deploy/container/Containerfile names this version.
  - sysroot_linux-64=2.34
  - sysroot_linux-aarch64=2.34
