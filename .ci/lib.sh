# What .ci/run and .ci/full share: their environment, and running suites with a report of their times.
# shellcheck shell=bash
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
. .ci/cache.sh
. .ci/inputs.sh
. .ci/passes.sh

# With CI=true, a suite that cannot run fails instead of being skipped.
# Cargo then builds without incremental state, so `cargo test` in a terminal shares that build only with CI=true.
export CI=true CARGO_TERM_COLOR=never
# With these, a test would rewrite its expectations, test another program, or do less.
unset THALWEG_WRITE_DOCS THALWEG_WRITE_ANSWERS THALWEG_REWRITE RAFT_SCRIPTS_REWRITE THALWEG_TEST_BOOTSTRAP THALWEG_TEST_ACLS \
  THALWEG_TEST_PROGRAMS SIMULATION_SEEDS SIMULATION_SECONDS SIMULATION_FAULT SIMULATION_FEATURES SIMULATION_LIMITS SIMULATION_MISHAP \
  SIMULATION_OPERATOR RAFT_SEEDS DIRECT_SEEDS THALWEG_KAFKA

die() { echo "$*" >&2; exit 2; }

# read_options ARGUMENT…: handles `--releases DIR`, and leaves the other arguments in `operands`.
read_options() {
  operands=()
  while [ $# -gt 0 ]; do
    case $1 in
      --releases)
        [ -d "${2:-}" ] || die '--releases needs a folder with a folder for each release'
        THALWEG_RELEASES=$(realpath "$2")
        export THALWEG_RELEASES
        shift
        ;;
      *) operands+=("$1") ;;
    esac
    shift
  done
}

logs=$(mktemp --directory)
declare -A running inputs

# The programs are built once, so all hashes describe the tree as it is now.
snapshot "$logs/index"

# timed NAME BUDGET COMMAND…: runs the command, and notes its time and its result. BUDGET is in seconds on two cores.
# A step without inputs, such as a build, always runs.
timed() {
  local began=$SECONDS status reused=
  # In a subshell of its own, because errexit is ignored in the left side of `||`.
  set +e
  if [ -n "${inputs[$1]:-}" ]; then with_pass "$1" "${@:3}"; else (set -e; "${@:3}"); fi
  status=$?
  set -e

  [ ! -e "$logs/$1.reused" ] || reused=reused
  echo "$1 $((SECONDS - began)) $2 $status $reused" >> "$logs/times"
}

has_failed() { awk '$4 != 0 { failed = 1 } END { exit !failed }' "$logs/times"; }

# suite NAME BUDGET COMMAND…: a failure does not stop the later suites.
suite() {
  printf '\n== %s (at %d s)\n' "$1" "$SECONDS"
  timed "$@"
}

# beside NAME BUDGET COMMAND…: a suite in the background, in its own process group because Cargo does not kill its children.
beside() {
  set -m
  timed "$@" < /dev/null > "$logs/$1" 2>&1 &
  running[$1]=$!
  set +m
}

# await NAME…: waits for these suites in the background, and prints their output.
await() {
  local name
  for name in "$@"; do
    wait "${running[$name]}"
    unset "running[$name]"
    printf '\n== %s (at %d s)\n' "$name" "$SECONDS"
    cat "$logs/$name"
  done
}

# Some runners show only the end of a long output.
repeat_panics() {
  printf '\n== the first panics of failed tests\n'
  grep --no-filename --no-messages --max-count=6 --after-context=3 ' panicked at ' "$logs"/tests-* | cut --characters=-400 || true
}

# finish BUDGET: prints each suite's time beside its budget, and exits with 1 if one failed. Time fails nothing.
finish() {
  local status=0
  if has_failed; then
    status=1
    repeat_panics
  fi
  echo "all $SECONDS $1 $status" >> "$logs/times"
  awk 'BEGIN { printf "\n%-17s %7s %7s\n", "suite", "time", "budget" }
    { printf "%-17s %4d:%02d %4d:%02d  %s%s\n", $1, $2 / 60, $2 % 60, $3 / 60, $3 % 60, $4 ? "FAILED" : $5 ? $5 : "ok", ($2 > $3 ? ", over budget" : "") }' "$logs/times"
  exit "$status"
}

clean_up() {
  local group
  for group in "${running[@]}"; do kill -- "-$group" 2> /dev/null || true; done
  rm -rf "$logs"
}
trap clean_up EXIT

install_tools() {
  rustup --quiet component add rustfmt clippy
  bash .ci/toolchains.sh
}

build() { cargo test --workspace --no-run; }

# What `some_tests` builds. A caller may shadow it.
selection=(--workspace)

# some_tests ARGUMENT…: fails if libtest's arguments select no test, as they would after a rename.
some_tests() {
  local log=$logs/tests-$BASHPID
  cargo test "${selection[@]}" --no-fail-fast -- "$@" | tee "$log" | grep --invert-match --extended-regexp '^$|^running 0|^test result: ok. 0 passed'
  grep --quiet '^test result: ok. [1-9]' "$log" || die "no test matches $*"
}
