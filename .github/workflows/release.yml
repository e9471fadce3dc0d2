# Builds the files of a release for a tag, and attaches them to a draft. packaging/release.sh also runs without GitHub.
name: release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

jobs:
  chart:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: azure/setup-helm@v4
      - run: packaging/release.sh "$GITHUB_REF_NAME" target/files chart
      - uses: actions/upload-artifact@v7
        with:
          name: chart
          path: target/files
          if-no-files-found: error

  packages:
    strategy:
      matrix:
        # Each architecture builds on its own processor, because the training runs the broker.
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
        part: [deb, static]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 300
    container:
      image: rust:1.100-bookworm
      # The training uses io_uring, and Buildah mounts.
      options: --privileged --init
    env:
      PART: ${{ matrix.part }}
      THALWEG_PGO: "on"
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Trust the checkout, which the runner's user owns
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: apt-get update && apt-get install --yes --no-install-recommends buildah musl-tools rpm
      - run: packaging/release.sh "$GITHUB_REF_NAME" target/files "$PART"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.part }}-${{ matrix.runner }}
          path: target/files
          if-no-files-found: error

  draft:
    needs: [chart, packages]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: target/files
          merge-multiple: true
      - run: packaging/release.sh "$GITHUB_REF_NAME" target/files finish
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes-file NOTES.md SHA256SUMS thalweg*
        working-directory: target/files
        env:
          GH_TOKEN: ${{ github.token }}
