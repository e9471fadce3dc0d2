#!/usr/bin/env bash
# Tests the images, the compose files and Testcontainers' Kafka modules on a Docker engine.
#
#   packaging/tests/containers/run.sh [ARCHIVE [STEPS…]]    install.sh makes the archive; STEPS are files like compose.sh
#
# Needs root, Debian, micromamba, Maven and Go. The engine is Debian's, unpacked into the cache (.ci/cache.sh). It runs in network,
# mount and PID namespaces of its own, without a route to the outside.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
packaging=$(realpath "$here/../..")
# shellcheck source=packaging/tests/verdicts.sh
. "$packaging/tests/verdicts.sh"
# shellcheck source=.ci/cache.sh
. "$packaging/../.ci/cache.sh"
[ "$(id -u)" -eq 0 ] || { echo 'only root can run the engine' >&2; exit 1; }

architecture=$(dpkg --print-architecture)
engine=$THALWEG_CACHE/containers/engine
compose_version=2.40.1
compose=$THALWEG_CACHE/containers/compose-$compose_version

install_tools() {
  want ip iproute2
  want iptables iptables
  want dmsetup dmsetup
  want kcat kcat
  want curl curl
  if [ ! -d "$engine" ]; then
    "$packaging/unpack-debian.sh" "$architecture" "$engine.part" docker.io containerd runc
    mv "$engine.part" "$engine"
  fi
  if [ ! -x "$compose/bin/docker-compose" ]; then
    rm -rf "$compose"
    micromamba create -y -q -p "$compose" -c conda-forge "docker-compose=$compose_version"
  fi
}

# Everything that needs a network.
prepare() {
  "$packaging/compat/pack.sh" "$architecture" "$COMPAT_LAYER"
  go build -C "$here/go" -buildvcs=false -o "$work/go-module"
  mvn -B -q -f "$here/java/pom.xml" -DoutputDirectory="$work/jars" -DmarkersDirectory="$work/markers" \
    org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies
}

# The containers' control groups are named after the work folder. Their last processes may take a moment to end.
clean_up() {
  for _ in {1..50}; do
    if find /sys/fs/cgroup -depth -type d -path "*/${work##*/}*" -delete 2> /dev/null; then break; fi
    sleep 0.1
  done
  rm -rf "$work"
}

archive=${1:-$("$packaging/tests/install.sh" "$packaging/../target/installed")}
steps=("${@:2}")
[ "${#steps[@]}" -gt 0 ] || steps=("$here"/{image,compat,compose,testcontainers}.sh)

# The engine's layers cannot lie on an overlay, which /tmp is inside a container.
mkdir -p "$packaging/../target"
work=$(realpath "$(mktemp --directory "$packaging/../target/containers-XXXXXX")")
trap clean_up EXIT
export COMPAT_LAYER=$work/compat.tar
install_tools
prepare

PATH=$engine/usr/bin:$engine/usr/sbin:$compose/bin:$PATH \
  setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc \
  bash -c 'timeout --kill-after=10 1800 bash "$@"; exit' reaper "$here/engine.sh" "$work" "$archive" "${steps[@]}"
