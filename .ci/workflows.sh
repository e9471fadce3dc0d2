#!/usr/bin/env bash
# Checks the workflows for GitHub with actionlint, which it installs from conda-forge.
set -euo pipefail
cd "$(dirname "$0")/.."
. .ci/cache.sh

version=1.7.12
root=$THALWEG_CACHE/actionlint-$version
if [ ! -x "$root/bin/actionlint" ]; then
  command -v micromamba > /dev/null || { echo 'installing actionlint needs micromamba' >&2; exit 1; }
  rm -rf "$root"
  micromamba create -y -q -p "$root" -c conda-forge "actionlint=$version"
fi

"$root/bin/actionlint" .github/workflows/*.yml
