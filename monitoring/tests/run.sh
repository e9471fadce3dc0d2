#!/usr/bin/env bash
# Lints monitoring/, then tests its alerts and dashboards with a real Prometheus and three real nodes.
#
#   monitoring/tests/run.sh FOLDER [SCENARIO…]    FOLDER has thalwegd and thalweg; the default is all scenarios
#   monitoring/tests/run.sh FOLDER --pictures     redraws monitoring/pictures instead
#
# Needs root, Debian and Python 3.15. Prometheus and the Python packages are kept in the cache (.ci/cache.sh).
set -euo pipefail

die() { echo "$*" >&2; exit 1; }

programs=$(realpath "${1:?usage: $0 FOLDER [SCENARIO… | --pictures]}")
shift
for name in thalwegd thalweg; do
  [ -x "$programs/$name" ] || die "there is no $name in $programs"
done
[ "$(id -u)" -eq 0 ] || die "the tests mount drives, which needs root"
cd "$(dirname "$0")/.."
# shellcheck source=/dev/null
. ../.ci/cache.sh
kept=$THALWEG_CACHE/monitoring
mkdir -p "$kept"
export PATH=$programs:$kept/venv/bin:$kept/prometheus/usr/bin:$PATH
export PYTHONPYCACHEPREFIX=$kept/pycache MYPY_CACHE_DIR=$kept/mypy RUFF_NO_CACHE=true PIP_DISABLE_PIP_VERSION_CHECK=1

# Retries with fresh package lists. Another suite may hold their lock.
apt_get() {
  for _ in 1 2 3 4 5; do
    DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 -o APT::Sandbox::User=root "$@" && return
    apt-get -qq update || sleep 10
  done
  die "apt-get $* failed"
}

packages=()
want() { command -v "$1" > /dev/null || packages+=("$2"); }
want cc build-essential
want ip iproute2
want nft nftables
want mkfs.ext4 e2fsprogs
want openssl openssl
[ "${#packages[@]}" -eq 0 ] || apt_get install -y --no-install-recommends "${packages[@]}"

# Two runs at the same time do not fetch the same things.
exec {lock}> "$kept/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
# Installing the package would start a service, so it is only unpacked.
if [ ! -d "$kept/prometheus" ]; then
  (
    cd "$kept"
    rm -rf unpacked ./*.deb
    apt_get download prometheus
    dpkg --extract prometheus_*.deb unpacked
    # Debian 13 has promtool in a package of its own.
    [ -e unpacked/usr/bin/promtool ] || { apt_get download promtool; dpkg --extract promtool_*.deb unpacked; }
    rm ./*.deb
    mv unpacked prometheus
  )
fi
keep_venv "$kept/venv"
exec {lock}>&-

shellcheck tests/run.sh
ruff format --quiet --diff
ruff check --quiet
mypy --no-error-summary dashboards pictures tests
# The benchmark's only Python needs the same client.
ruff format --quiet --diff --config pyproject.toml ../bench/librdkafka
ruff check --quiet --config pyproject.toml ../bench/librdkafka
mypy --no-error-summary ../bench/librdkafka
python -m dashboards --check
promtool check config --lint-fatal prometheus/prometheus.yml > /dev/null
promtool check rules --lint-fatal prometheus/recording.yml prometheus/alerts.yml > /dev/null

module=tests
if [ "${1:-}" = --pictures ]; then
  pip install --quiet matplotlib==3.11.2
  module=pictures
fi

# In namespaces of their own, all ports are free, and no mount, firewall rule or process outlives the tests.
exec setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc \
  bash -ec 'ip link set lo up; mount -t tmpfs thalweg-tests /run; timeout --signal=INT --kill-after=20 1200 "$@"; exit' \
  tests python -u -m "$module" "$@"
