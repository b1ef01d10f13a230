# On a tag vVERSION, builds every package and attaches it to a draft release. Nothing goes to a package registry.
#
# UNTESTED: this workflow is linted (tests/packages/test_release_workflow.py) but has never run, and nothing has been
# linked or run for macOS, or for musl on ARM.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

defaults:
  run:
    shell: bash

env:
  CARGO_INCREMENTAL: "0"
  QUORATE_CONSOLE: require

jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - name: Compare the tag with the version in Cargo.toml
        run: |
          version=$(python3 -c 'from packages.assemble.build import workspace_version; print(workspace_version())')
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "::error::The tag is $GITHUB_REF_NAME, but Cargo.toml has the version $version"
            exit 1
          fi

  dependencies:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - run: make audit

  glibc:
    needs: version
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    container:
      image: rust:1.94-bookworm
      # The tests create mount and network namespaces.
      options: --privileged
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          # `cargo install --git` cannot fetch from a shallow clone.
          fetch-depth: 0
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 22
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
        with:
          init-shell: none
      - name: Install the tools that the tests take from the system
        run: |
          apt-get update
          apt-get install -y --no-install-recommends \
            cmake fish iproute2 man-db maven openjdk-17-jdk-headless procps prometheus python3-venv rpm strace \
            systemd umoci zsh
          git config --global --add safe.directory '*'
      - run: make test-packages ARCHES='x86_64 aarch64' PROFILE_GUIDED=1
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: glibc
          path: dist/
          if-no-files-found: error

  untested:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: aarch64-apple-darwin, runner: macos-15 }
          - { target: x86_64-apple-darwin, runner: macos-15-intel }
          - { target: x86_64-unknown-linux-musl, runner: ubuntu-24.04 }
          - { target: aarch64-unknown-linux-musl, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      TARGET: ${{ matrix.target }}
      RUSTUP_TOOLCHAIN: "1.94.0"
      MACOSX_DEPLOYMENT_TARGET: "11.0"
      # jemalloc fixes the page size when it is built, and ARM kernels use pages of up to 64 KiB.
      AARCH64_UNKNOWN_LINUX_MUSL_JEMALLOC_SYS_WITH_LG_PAGE: "16"
      PYO3_NO_PYTHON: "1"
      PYO3_BUILD_EXTENSION_MODULE: "1"
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
      - uses: actions/setup-python@5fda3b95a4ea91299a34e894583c3862153e4b97 # v7.0.0
        with:
          python-version: "3.12"
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 22
      - name: Install the build tools
        run: |
          rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --target "$TARGET"
          pip install --constraint tests/constraints.txt maturin wheel cargo-zigbuild ziglang
          npm install --prefix bindings/node --no-save --ignore-scripts

      # The server and the SDKs are separate builds: the server's features of tokio are not safe across a fork.
      - name: Compile for macOS
        if: runner.os == 'macOS'
        run: |
          flags=(--locked --profile packaged --target "$TARGET")
          cargo build "${flags[@]}" -p quorate-server
          cargo build "${flags[@]}" -p quorate-node -p quorate-c -p quorate-jvm
          # Python supplies its symbols when it loads the module. The addon's build script passes the same arguments.
          cargo rustc "${flags[@]}" -p quorate-python -- -C link-arg=-undefined -C link-arg=dynamic_lookup
      - name: Compile for musl
        if: runner.os == 'Linux'
        run: |
          flags=(--locked --profile packaged --target "$TARGET")
          cargo zigbuild "${flags[@]}" -p quorate-server
          # The server is static. A shared library has to use the C library of the program that loads it.
          RUSTFLAGS="-C target-feature=-crt-static" cargo zigbuild "${flags[@]}" \
            -p quorate-python -p quorate-node -p quorate-c -p quorate-jvm

      - run: python -m packages.assemble.other_target "$TARGET" "target/$TARGET/packaged" --out dist
      - name: Install the wheels and load both binaries
        run: |
          check='pip install --no-index dist/*.whl && python -c "import quorate" && quorate version'
          if [ "$RUNNER_OS" = macOS ]; then
            sh -c "$check"
          else
            docker run --rm --volume "$PWD/dist:/dist:ro" --workdir / python:3.12-alpine sh -c "$check"
          fi
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: ${{ matrix.target }}
          path: dist/
          if-no-files-found: error

  draft:
    needs: [dependencies, glibc, untested]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          merge-multiple: true
      - name: Create the draft release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          rm SHA256SUMS
          packages=(*)
          sha256sum -- "${packages[@]}" >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --title "Quorate ${GITHUB_REF_NAME#v}" \
            --notes "The packages for Linux with glibc are tested. Those for macOS and musl are untested." \
            "${packages[@]}" SHA256SUMS
