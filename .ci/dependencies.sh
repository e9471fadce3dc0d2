#!/usr/bin/env bash
# Checks the dependencies' licences, sources and advisories against deny.toml.
#
# Advisories need their database. Without a network they are left out, which the last line says, unless
# THALWEG_ADVISORIES names a clone of https://github.com/rustsec/advisory-db.
set -euo pipefail
cd "$(dirname "$0")/.."
. .ci/cache.sh

version=0.19.0
root=$THALWEG_CACHE/cargo-deny-$version
deny=$root/bin/cargo-deny
# It takes minutes to build, so the conda-forge package comes first.
if ! "$deny" --version > /dev/null 2>&1; then
  rm -rf "$root"
  { command -v micromamba > /dev/null && micromamba create -y -q -p "$root" -c conda-forge "cargo-deny=$version"; } \
    || cargo install --quiet --debug --locked --root "$root" "cargo-deny@$version"
fi

if [ -n "${THALWEG_ADVISORIES:-}" ]; then
  export GIT_CONFIG_COUNT=1 GIT_CONFIG_VALUE_0=https://github.com/RustSec/advisory-db
  GIT_CONFIG_KEY_0=url.$(realpath "$THALWEG_ADVISORIES").insteadOf
  export GIT_CONFIG_KEY_0
  "$deny" check
elif timeout 60 "$deny" fetch db > /dev/null 2>&1; then
  "$deny" check
else
  "$deny" check bans licenses sources
  echo 'NOT RUN: advisories, because their database cannot be reached'
fi
