# The count of a shell suite's checks. The suite sets `suite` to its name.
# shellcheck shell=bash
passed=0
step() { printf '\n== %s (%d s)\n' "$*" "$SECONDS"; }
pass() { passed=$((passed + 1)); }
fail() {
  printf '\nFAILED: %s\n' "$*" >&2
  echo "${suite:?}: $passed passed, 1 failed"
  exit 1
}
summary() { printf '\n%s: %d passed, 0 failed\n' "$suite" "$passed"; }
