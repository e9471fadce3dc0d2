#!/usr/bin/env bash
# The role on four real hosts: containers in which systemd is process 1, each with a network of its own, reached by ssh.
#
#   ansible/tests/run.sh [--short] FOLDER [STEPS]    FOLDER has thalwegd, thalweg and thalweg-bench; STEPS replaces steps.sh
#   ansible/tests/run.sh --prepare                   only fills the cache
#
# --short ends after the first installation.
# Needs root, Debian and Python 3.15; installs the packages that are missing. Downloads stay in the cache (.ci/cache.sh). The hosts live
# in namespaces of their own, so that nothing of them is seen outside, and all of it goes when this ends, however it ends.
set -euo pipefail

die() { echo "$*" >&2; exit 1; }

export SHORT=
[ "${1:-}" != --short ] || { SHORT=yes; shift; }
if [ "${1:-}" != --prepare ]; then
  binaries=$(realpath "${1:?usage: $0 [--short] FOLDER, with thalwegd, thalweg and thalweg-bench in it}")
  for name in thalwegd thalweg thalweg-bench; do
    [ -x "$binaries/$name" ] || die "there is no $name in $binaries"
  done
fi
[ "$(id -u)" -eq 0 ] || die "only root can make the hosts"
here=$(realpath "$(dirname "$0")")
# shellcheck source=.ci/cache.sh
. "$here/../../.ci/cache.sh"
kept=${THALWEG_ANSIBLE_CACHE:-$THALWEG_CACHE/ansible}
mkdir -p "$kept" "$here/../../target"
kept=$(realpath "$kept")

# Two runs at the same time do not fetch the same things.
exec {lock}> "$kept/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
packages=()
want() { command -v "$1" > /dev/null || packages+=("$2"); }
want systemd-nspawn systemd-container
want mmdebstrap mmdebstrap
want ssh openssh-client
want ip iproute2
want strip binutils
want dpkg-scanpackages dpkg-dev
if [ "${#packages[@]}" -gt 0 ]; then
  echo "installing ${packages[*]}"
  export DEBIAN_FRONTEND=noninteractive
  apt-get update -qq
  apt-get install -y -qq --no-install-recommends "${packages[@]}" > /dev/null
fi
if ! cmp --silent "$here/requirements.txt" "$kept/venv/requirements.txt"; then
  echo "installing Ansible"
  rm -rf "$kept/venv"
  python3.15 -m venv "$kept/venv"
  "$kept/venv/bin/pip" install --quiet --disable-pip-version-check --requirement "$here/requirements.txt"
  cp "$here/requirements.txt" "$kept/venv/"
fi
if ! compgen -G "$kept/debian/srv/packages/fscrypt_*" > /dev/null; then
  echo "making a Debian for the hosts"
  rm -rf "$kept/debian" "$kept/debian.new"
  # The hosts reach no mirror, so they install Prometheus and fscrypt from a local repository.
  # shellcheck disable=SC2016 # mmdebstrap expands the hook.
  mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,openssh-server,sudo,procps,python3,python3-apt \
    --customize-hook='mkdir -p "$1/srv/packages/partial" &&
      APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get install -qq --download-only -o "Dir::Cache::Archives=$1/srv/packages" prometheus fscrypt e2fsprogs' \
    bookworm "$kept/debian.new"
  (cd "$kept/debian.new/srv/packages" && dpkg-scanpackages . > Packages)
  echo 'deb [trusted=yes] file:/srv/packages ./' > "$kept/debian.new/etc/apt/sources.list"
  echo force-unsafe-io > "$kept/debian.new/etc/dpkg/dpkg.cfg.d/no-sync"
  mv "$kept/debian.new" "$kept/debian"
fi
exec {lock}>&-
[ "$1" != --prepare ] || exit 0

# On the file system of target, as a temporary one in memory is no drive.
work=$(mktemp --directory "$(realpath "$here/../../target")/hosts-XXXXXX")
cgroups=()
for hierarchy in /sys/fs/cgroup/unified /sys/fs/cgroup/systemd /sys/fs/cgroup; do
  [ ! -e "$hierarchy/cgroup.procs" ] || cgroups+=("$hierarchy/thalweg-$(basename "$work")")
done
inside=
clean_up() {
  # Everything there ends with it.
  if [ -n "$inside" ]; then kill -KILL "$inside" 2> /dev/null || true; wait "$inside" 2> /dev/null || true; fi
  # The last processes in them may take a moment to be gone.
  local cgroup
  for cgroup in "${cgroups[@]}"; do
    for _ in {1..50}; do
      find "$cgroup" -depth -type d -exec rmdir {} + 2> /dev/null || true
      [ -d "$cgroup" ] || break
      sleep 0.1
    done
  done
  rm -rf "$work"
}
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
mkdir "${cgroups[@]}"

PATH=$kept/venv/bin:$PATH setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc \
  timeout --kill-after=10 "${THALWEG_ANSIBLE_SECONDS:-1800}" bash "${2:-$here/steps.sh}" "$binaries" "$kept/debian" "$work" "${cgroups[@]}" &
inside=$!
wait "$inside"
