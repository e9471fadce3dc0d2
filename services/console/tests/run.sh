#!/usr/bin/env bash
# Checks the console's scripts and stylesheet, then tests its pages in Chromium on three real nodes.
#
#   services/console/tests/run.sh FOLDER [ARGUMENT…]    FOLDER has thalwegd and thalweg; the arguments are pytest's
#   services/console/tests/run.sh --short FOLDER        leaves out the long tests, and the audits of accessibility
#   services/console/tests/run.sh --prepare             only installs the tools
#
# With CONSOLE_PICTURES=DIR, it saves a picture of every page there. Needs root and Debian. The packages are kept in the
# cache (.ci/cache.sh).
set -euo pipefail

export CONSOLE_FORM=long
if [ "${1:-}" = --short ]; then
  CONSOLE_FORM=short
  set -- "${@:2}" -m 'not long'
fi

die() { echo "$*" >&2; exit 1; }

[ $# -gt 0 ] || die "usage: $0 FOLDER [ARGUMENT…]"
[ "$1" = --prepare ] || programs=$(realpath "$1")
[ "$(id -u)" -eq 0 ] || die "the tests make a network namespace, which needs root"
cd "$(dirname "$0")"
# shellcheck source=/dev/null
. ../../../.ci/cache.sh
export KEPT=$THALWEG_CACHE/console
mkdir -p "$KEPT"
export PATH=${programs:-$KEPT}:$KEPT/venv/bin:$KEPT/node_modules/.bin:$KEPT/nginx/usr/sbin:$PATH
export PYTHONPYCACHEPREFIX=$KEPT/pycache RUFF_NO_CACHE=true PIP_DISABLE_PIP_VERSION_CHECK=1
command -v chromium > /dev/null || die 'chromium is missing: run .ci/toolchains.sh'

# Two runs at the same time do not fetch the same things.
exec {lock}> "$KEPT/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
# Installing the package would start a service, so it is only unpacked.
if [ ! -d "$KEPT/nginx" ]; then
  (
    cd "$KEPT"
    rm -rf unpacked ./*.deb
    download() { apt-get -qq -o APT::Sandbox::User=root download nginx; }
    download || { apt-get -qq update; download; }
    dpkg --extract nginx_*.deb unpacked
    rm ./*.deb
    mv unpacked nginx
  )
fi
keep_venv "$KEPT/venv"
if ! cmp --silent package-lock.json "$KEPT/node_modules/installed.json"; then
  cp package.json package-lock.json "$KEPT"
  npm ci --prefix "$KEPT" --silent --no-audit --no-fund --ignore-scripts
  cp package-lock.json "$KEPT/node_modules/installed.json"
fi
if [ "$CONSOLE_FORM" = long ] && [ "$1" != --prepare ]; then
  mvn -B -q -f ../../../tests/broker/clients/connect/pom.xml process-classes \
    -Dthalweg.build="$KEPT/connect" -Dkafka.version="$(cat ../../../protocol/kafka/version.txt)"
fi
exec {lock}>&-
[ "$1" != --prepare ] || exit 0
shift

shellcheck run.sh
ruff format --quiet --diff
ruff check --quiet
(cd .. && tsc --project . && biome ci --error-on-warnings --colors=off .)

# In namespaces of their own, all ports are free, no other host can be reached, and no process outlives the tests.
exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc \
  bash -ec 'ip link set lo up; timeout --signal=INT --kill-after=20 1800 "$@"; exit' tests pytest --quiet "$@"
