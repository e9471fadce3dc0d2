# The checks of the packages' suites. A suite sets `suite` to its name.
# shellcheck shell=bash
# shellcheck source=.ci/tally.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../.ci/tally.sh"

# says TEXT COMMAND…: it succeeds, and prints the text.
says() {
  local output
  output=$("${@:2}" 2>&1) || fail "${*:2} failed: $output"
  [[ $output == *"$1"* ]] || fail "${*:2} did not say '$1': $output"
}

# refuses TEXT COMMAND…: it fails, and prints the text.
refuses() {
  local output
  ! output=$("${@:2}" 2>&1) || fail "${*:2} succeeded: $output"
  [[ $output == *"$1"* ]] || fail "${*:2} did not say '$1': $output"
}

# prints TEXT COMMAND…: it succeeds, and its standard output is exactly the text.
prints() {
  local output
  output=$("${@:2}") || fail "${*:2} failed: $output"
  [ "$output" = "$1" ] || fail "${*:2} printed '$output' instead of '$1'"
}

# await COMMAND…: repeats it until it succeeds, for a minute or more.
await() {
  for _ in {1..120}; do
    ! ("$@") > /dev/null 2>&1 || return 0
    sleep 0.5
  done
  "$@"
}

# want PROGRAM PACKAGE: installs the package unless the program is there.
want() {
  ! command -v "$1" > /dev/null || return 0
  apt-get -qq update
  DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=300 install --no-install-recommends "$2" > /dev/null
}
