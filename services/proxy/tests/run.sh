#!/usr/bin/env bash
# Tests the HTTP proxy on real nodes, mostly on three behind HAProxy in round robin.
#
#   services/proxy/tests/run.sh FOLDER [ARGUMENT…]    FOLDER has thalwegd and thalweg; the arguments are pytest's
#   services/proxy/tests/run.sh --prepare             only installs the tools
#
# Needs root. The packages are kept in the cache (.ci/cache.sh).
set -euo pipefail

die() { echo "$*" >&2; exit 1; }

[ $# -gt 0 ] || die "usage: $0 FOLDER [ARGUMENT…]"
[ "$1" = --prepare ] || programs=$(realpath "$1")
[ "$(id -u)" -eq 0 ] || die "the tests make a network namespace, which needs root"
cd "$(dirname "$0")"
# shellcheck source=/dev/null
. ../../../.ci/cache.sh
kept=$THALWEG_CACHE/proxy
mkdir -p "$kept"
export PATH=${programs:-$kept}:$kept/venv/bin:$PATH
export PYTHONPYCACHEPREFIX=$kept/pycache RUFF_NO_CACHE=true PIP_DISABLE_PIP_VERSION_CHECK=1
command -v haproxy > /dev/null || die 'haproxy is missing: run .ci/toolchains.sh'

# Two runs at the same time do not fetch the same things.
exec {lock}> "$kept/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
keep_venv "$kept/venv"
exec {lock}>&-
[ "$1" != --prepare ] || exit 0
shift

shellcheck run.sh
ruff format --quiet --diff
ruff check --quiet

# In namespaces of their own, all ports are free, no other host can be reached, and no process outlives the tests.
no_proxy='*' exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc \
  bash -ec 'ip link set lo up; timeout --signal=INT --kill-after=20 1200 "$@"; exit' tests pytest --quiet "$@"
