#!/usr/bin/env bash
# Installs the committed sources into OUT/root with `cargo install --git`, and packs the result as the static archive.
#
#   packaging/tests/install.sh OUT [amd64|arm64]
#
# One unoptimised build for musl stands for both ways to install, because an optimised one takes as long as all of CI.
set -euo pipefail
out=$(realpath --canonicalize-missing "${1:?usage: $0 OUT [amd64|arm64]}")
repository=$(realpath "$(dirname "$0")/../..")
# shellcheck source=packaging/architecture.sh
. "$repository/packaging/architecture.sh"
select_architecture "${2:-$(uname -m)}"
commit=$(git -C "$repository" rev-parse HEAD)

is_installed() {
  local name
  for name in thalwegd thalweg thalweg-bench; do
    [[ $(emulate "$out/root/bin/$name" --version 2> /dev/null) == *"(${commit:0:7}"* ]] || return 1
  done
}

install_commit() {
  use_musl "$out/build"
  rm -rf "$out/root"
  # Cargo would reuse the workspace's crates from the build of an earlier commit.
  rm -rf "$out"/build/{,"$triple"/}debug/.fingerprint/thalweg-*
  env --chdir=/ cargo install --quiet --locked --git "file://$repository" \
    --rev "$commit" --root "$out/root" --target "$triple" --target-dir "$out/build" --debug \
    --config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=false \
    thalweg-broker thalweg-tools thalweg-bench
}

is_installed || install_commit
is_installed || die "the programs in $out/root/bin are not a build of $commit"
rm -f "$out"/*.tar.gz
"$repository/packaging/build.sh" archive "$out/root/bin" "$out"
