#!/usr/bin/env bash
# Builds each release's programs from its commit, for the upgrade tests. Releases that DIR already has are kept.
#
#   bash .ci/releases.sh DIR
set -euo pipefail
[ $# -eq 1 ] || { echo 'usage: bash .ci/releases.sh DIR' >&2; exit 2; }
releases=$(realpath --canonicalize-missing "$1")
cd "$(dirname "$0")/.."

commits=(
  2f86bbde8127e6dc95a51a28166814e31415b251 # 0.1.0
  766b0a08cb08a691c171b3636510db26b449d7b4 # 0.2.0
  e52b822dcdd9003e06cfb8c593664ec5bb5cb05c # 0.3.0
  49bcd1a0eb8a9abef82d5fd1ac44d228aa9d45fb # 0.4.0
)

# A release is built as its users built it: without today's Clippy, and with optimised C libraries.
unset RUSTC_WORKSPACE_WRAPPER CFLAGS CXXFLAGS HOST_CFLAGS

# Beside DIR, so one rename adds a release, and an interrupted build adds none.
mkdir -p "$releases"
work=$(mktemp --directory "$releases-XXXXXX")
trap 'rm -rf "$work"' EXIT

for commit in "${commits[@]}"; do
  name=${commit:0:7}
  [ ! -d "$releases/$name" ] || continue
  if ! git cat-file -e "$commit" 2> /dev/null; then
    echo "this clone lacks the commit $name: run 'git fetch --unshallow', or name built programs in THALWEG_RELEASES" >&2
    exit 1
  fi

  echo "building $name"
  mkdir "$work/source" "$work/$name"
  git archive "$commit" | tar --extract --directory "$work/source"
  THALWEG_COMMIT=$name cargo build --quiet --release --locked --bin thalwegd --bin thalweg \
    --manifest-path "$work/source/Cargo.toml" --target-dir "$work/source/target"

  cp "$work"/source/target/release/{thalwegd,thalweg} "$work/$name/"
  mv "$work/$name" "$releases/"
  rm -rf "$work/source"
done
