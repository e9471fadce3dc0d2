# What the chart's tests share: their tools, which stay in the cache (.ci/cache.sh), and their verdicts.
# shellcheck shell=bash
here=$(realpath "$(dirname "${BASH_SOURCE[0]}")")
chart=$(realpath "$here/../../helm/thalweg")
# shellcheck source=.ci/cache.sh
. "$here/../../../.ci/cache.sh"
# shellcheck source=.ci/tally.sh
. "$here/../../../.ci/tally.sh"
kept=$THALWEG_CACHE/kubernetes
export commit_0_4=49bcd1a
export chart PATH=$kept/helm/bin:$kept/plane/bin:$kept/runtime/usr/bin:$kept/runtime/usr/sbin:$PATH

die() { echo "$*" >&2; exit 1; }

# keep NAME FUNCTION PACKAGE…: runs `FUNCTION DIR PACKAGE…`, unless the cache has those packages under that name.
keep() (
  mkdir -p "$kept"
  exec {lock}> "$kept/lock"
  flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
  [ "$(cat "$kept/$1/packages" 2> /dev/null)" != "${*:3}" ] || exit 0
  echo "installing ${*:3}"
  rm -rf "${kept:?}/$1"
  "$2" "$kept/$1" "${@:3}"
  echo "${*:3}" > "$kept/$1/packages"
)

from_conda() {
  command -v micromamba > /dev/null || die "the chart's tests need micromamba, to install ${*:2} from conda-forge"
  micromamba create -y -q -p "$1" -c conda-forge "${@:2}"
}

# Installing these packages would start services, so they are only unpacked.
from_debian() {
  mkdir -p "$1"
  cd "$1" || exit
  apt-get -qq update
  apt-get -qq -o APT::Sandbox::User=root download "${@:2}"
  for package in ./*.deb; do dpkg --extract "$package" .; done
  rm ./*.deb
}

keep_helm() { keep helm from_conda "kubernetes-helm=${HELM_VERSION:-3}"; }

# says PATTERN COMMAND…: the command succeeds, and its output matches the extended regular expression.
says() {
  local output
  output=$("${@:2}" 2>&1) || fail "${*:2}: $output"
  grep --quiet --extended-regexp -- "$1" <<< "$output" || fail "${*:2} does not say $1: $output"
  pass
}

# refuses PATTERN COMMAND…: the same for a command that fails.
refuses() {
  local output
  ! output=$("${@:2}" 2>&1) || fail "${*:2} succeeds"
  grep --quiet --extended-regexp -- "$1" <<< "$output" || fail "${*:2} does not say $1: $output"
  pass
}

# equal WHAT EXPECTED FOUND
equal() {
  [ "$2" = "$3" ] || fail "$1: expected '$2', found '$3'"
  pass
}

# await PATTERN COMMAND…: like `says`, within three minutes.
await() {
  local output until=$((SECONDS + 180))
  until output=$("${@:2}" 2>&1) && grep --quiet --extended-regexp -- "$1" <<< "$output"; do
    [ "$SECONDS" -lt "$until" ] || fail "${*:2} never says $1: $output"
    sleep 1
  done
  pass
}
