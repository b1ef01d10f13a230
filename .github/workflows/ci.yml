# Runs .ci/run on every pull request.
#
# UNTESTED: this workflow is linted (tests/packages/test_release_workflow.py) but has never run.
name: ci

on:
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.95-bookworm
      # The tests create namespaces, and wait for orphaned processes to be reaped.
      options: --privileged --init
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-node@820762786026740c76f36085b0efc47a31fe5020 # v7.0.0
        with:
          node-version: 20
      - uses: actions/setup-go@b7ad1dad31e06c5925ef5d2fc7ad053ef454303e # v7.0.0
        with:
          go-version: "1.26"
          cache: false
      - name: Install the tools that the tests take from the system
        run: |
          apt-get update
          apt-get install -y --no-install-recommends cmake iproute2 jq libcurl4-openssl-dev libuv1-dev maven openjdk-17-jdk-headless procps python3-venv
          rustup component add clippy rustfmt
          git config --global --add safe.directory '*'
      - run: .ci/run
      - run: make verify PARTS='suite-libuv suite-libcurl'
        env: { CLIPPY: clippy-driver, CARGO_INCREMENTAL: 0, CARGO_PROFILE_DEV_DEBUG: false }
      - uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        if: failure()
        with:
          name: logs
          path: target/parts/*.log
