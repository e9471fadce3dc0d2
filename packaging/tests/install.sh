#!/usr/bin/env bash
# Installs the committed sources with `cargo install --git`, and packs the result as the static archive.
#
#   packaging/tests/install.sh OUT
#
# One unoptimised build for musl stands for both ways to install, because an optimised one takes as long as all of CI.
set -euo pipefail
out=$(realpath --canonicalize-missing "${1:?usage: $0 OUT}")
repository=$(realpath "$(dirname "$0")/../..")
triple=$(uname -m)-unknown-linux-musl
commit=$(git -C "$repository" rev-parse HEAD)
rustup --quiet target add "$triple"
rm -rf "$out/root" "$out"/*.tar.gz
# Cargo would reuse the workspace's crates from the build of an earlier commit.
rm -rf "$out"/build/{,"$triple"/}debug/.fingerprint/thalweg-*
cd /
env -u RUSTC_WORKSPACE_WRAPPER cargo install --quiet --locked --git "file://$repository" \
  --rev "$commit" --root "$out/root" --target "$triple" --target-dir "$out/build" --debug \
  --config 'profile.dev.package."*".opt-level=0' --config profile.dev.debug=false \
  thalweg-broker thalweg-tools thalweg-bench
for program in "$out"/root/bin/*; do
  [[ $("$program" --version) == *"(${commit:0:7}"* ]] || { echo "$program is not a build of $commit" >&2; exit 1; }
done
"$repository/packaging/build.sh" archive "$out/root/bin" "$out"
