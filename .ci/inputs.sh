# The sets of files that several suites have as inputs. .ci/run and .ci/full name each suite's inputs.
# shellcheck shell=bash disable=SC2034
no_code=':!*.md :!docs :!.ci :!.github :!ansible :!packaging :!monitoring'
own_services=':!services/console :!services/link :!services/proxy :!services/registry :!services/remote'

declare -A sets=(
  # These three are defined by what they leave out, so a further crate belongs to them at once.
  [code]=". $no_code"
  [all_but_link]=". $no_code :!services/link"
  # The broker without its services, and the command line.
  [core]=". $no_code $own_services :!bench :!tests :!*/tests/*"

  [manifests]='*Cargo.toml *Cargo.lock .cargo'
  [outside_tests]='tests/Cargo.toml tests/testkit tests/broker'
  [scripts]='.ci/cache.sh .ci/tally.sh'
  # Tests keep these two pages equal to the settings and the metrics.
  [reference]='docs/reference/configuration.md docs/reference/metrics.md'
)

# The input `@help`: the --help of every command, which the man pages repeat.
help_input() {
  local pages
  pages=$(mktemp --directory --tmpdir="${logs:?}")
  target/debug/thalweg manual "$pages" > /dev/null || return
  target/debug/thalweg-bench manual "$pages" > /dev/null || return
  target/debug/thalwegd --help || return
  cat "$pages"/*
}

# The input `@releases`.
releases_input() { [ -z "${THALWEG_RELEASES:-}" ] || ls "$THALWEG_RELEASES"; }
