#!/usr/bin/env bash
# Measures Iceberg tables on one node, and prints the figures in Markdown. bench/FEATURES.md has the method.
#
#   bench/tables/run.sh FOLDER [--scale FRACTION] [append] [sink] [upsert] [commit] [backfill]
#                                    FOLDER has thalwegd, thalweg and thalweg-bench; the default is all phases
#   bench/tables/run.sh --prepare    only installs the tools
#   bench/tables/run.sh --lint       only checks this folder
#
# Needs root, and 10 GB in TMPDIR, which should be on a drive. The packages are kept in the cache (.ci/cache.sh).
set -euo pipefail

die() { echo "$*" >&2; exit 1; }

[ $# -gt 0 ] || die "usage: $0 FOLDER [--scale FRACTION] [append] [sink] [upsert] [commit] [backfill]"
if [ "$1" != --prepare ] && [ "$1" != --lint ]; then
  programs=$(realpath "$1")
  for program in thalwegd thalweg thalweg-bench; do
    [ -x "$programs/$program" ] || die "$1 has no $program"
  done
  [ "$(id -u)" -eq 0 ] || die "the benchmark makes a network namespace, which needs root"
fi
cd "$(dirname "$0")"
# shellcheck source=/dev/null
. ../../.ci/cache.sh
kept=$THALWEG_CACHE/bench-tables
mkdir -p "$kept"
export PATH=${programs:-$kept}:$kept/venv/bin:$PATH CI=true CONNECT_BUILD=$kept/connect
export PYTHONPYCACHEPREFIX=$kept/pycache MYPY_CACHE_DIR=$kept/mypy RUFF_NO_CACHE=true PIP_DISABLE_PIP_VERSION_CHECK=1

keep_connect() {
  local sources=(pom.xml src/main/java/*.java src/main/resources/META-INF/services/*)
  if cat "${sources[@]}" | cmp --silent - "$CONNECT_BUILD/sources"; then return 0; fi
  rm -rf "$CONNECT_BUILD"
  mvn -B -q process-classes -Dthalweg.build="$CONNECT_BUILD" >&2
  cat "${sources[@]}" > "$CONNECT_BUILD/sources"
}

# Two runs at the same time do not fetch the same things.
exec {lock}> "$kept/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
keep_venv "$kept/venv"
[ "$1" = --lint ] || keep_connect
exec {lock}>&-
[ "$1" != --prepare ] || exit 0

if [ "$1" = --lint ]; then
  shellcheck run.sh
  ruff format --quiet --diff
  ruff check --quiet
  exec mypy --no-error-summary
fi
shift

# In namespaces of their own, all ports are free, no other host can be reached, and no process outlives the benchmark.
no_proxy='*' exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc \
  bash -ec 'ip link set lo up; timeout --foreground --signal=INT --kill-after=20 1800 "$@"; exit' bench python main.py "$@"
