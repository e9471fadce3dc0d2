#!/usr/bin/env bash
# Tests .ci/passes.sh in a repository of its own.
# shellcheck disable=SC2034,SC2317 # passes.sh reads the variables, and calls the functions.
set -uo pipefail
here=$(realpath "$(dirname "$0")")
logs=$(mktemp --directory)
trap 'rm -rf "$logs"' EXIT

suite=passes
THALWEG_CACHE=$logs/cache
# shellcheck source=.ci/tally.sh
. "$here/tally.sh"
# shellcheck source=.ci/passes.sh
. "$here/passes.sh"
die() { echo "$*" >&2; exit 2; }

git init --quiet "$logs/repository"
cd "$logs/repository" || exit
mkdir source docs
touch source/lib.rs source/README.md docs/page.md
git add --all

declare -A sets=([code]='source :!*.md') inputs=([unit]='code @version')
reuses=1 version=1 step=true
version_input() { echo "$version"; }
unit() {
  touch "$logs/ran"
  eval "$step"
  true
}

# expect OUTCOME WHEN: runs the suite. OUTCOME is ran, reused or failed.
expect() {
  local outcome=reused status
  rm --force "$logs/ran"
  snapshot "$logs/index"
  with_pass unit unit > /dev/null 2>&1
  status=$?
  [ ! -e "$logs/ran" ] || outcome=ran
  [ "$status" -eq 0 ] || outcome=failed
  [ "$outcome" = "$1" ] || fail "$2, the suite $outcome; expected: $1"
  pass
}

expect ran 'at first'
expect reused 'without a change'
echo text | tee docs/page.md > source/README.md
expect reused 'after a change of other files'

echo mend > source/lib.rs
expect ran 'after an uncommitted change'
truncate --size=0 source/lib.rs
expect reused 'after that change is undone'
touch source/added.rs
expect ran 'with an untracked file'
rm source/lib.rs
expect ran 'after a deletion'
version=2
expect ran "after a change of a function's output"

reuses='' step=false
expect failed 'when a step before the last fails'
reuses=1 step=true
expect ran 'after a failure'

version=3 step='echo edit > source/added.rs'
expect ran 'during an edit'
step=true
expect ran 'after an edit during the run'
truncate --size=0 source/added.rs
expect ran 'after that edit is undone'

unit() { helper; }
helper() { touch "$logs/ran"; }
expect ran 'after a change of its function'
helper() { date > "$logs/ran"; }
expect ran 'after a change of a function that it calls'
other() { true; }
expect reused 'after a change of another function'
inputs[unit]='code renamed'
expect failed 'with an input that does not exist'
summary
