# The merge checks. .ci/run has all of them, so they also run without GitHub.
name: checks

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      # .ci/run needs root on Debian. Rust's version is fixed, because a later Clippy has more lints.
      image: rust:1.100-bookworm
      # The suites use io_uring, namespaces, mounts and loop devices.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/broker/clients/go/go.mod
          cache: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # setup-python's builds are for Ubuntu, and need a later glibc than this Debian has.
      - name: Install GCC, Python and Maven
        run: |
          micromamba create -y -q -p /opt/toolchains -c conda-forge gcc=16 gxx=16 python=3.15
          micromamba create -y -q -p /opt/clients -c conda-forge "python=$(cat tests/broker/clients/python/.python-version)"
          curl --fail --silent --show-error https://archive.apache.org/dist/maven/maven-3/3.10.3/binaries/apache-maven-3.10.3-bin.tar.gz \
            | tar --extract --gzip --directory /opt
          ln --symbolic /opt/toolchains/bin/cc /opt/toolchains/bin/c++ /opt/toolchains/bin/python3 /opt/toolchains/bin/python3.15 \
            /opt/clients/bin/python3.14 /opt/apache-maven-3.10.3/bin/mvn /usr/local/bin
      - name: Trust the checkout, which the runner's user owns
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/run
