# Stores each suite's pass under the hash of its inputs, so that a later run can reuse it.
#
# The caller defines `inputs`, which gives each suite's paths and sets, and `sets`, which gives each set's pathspecs.
# A word such as `@help` stands for the output of the function `help_input`. `logs` is a scratch folder.
# shellcheck shell=bash disable=SC2154
passes=$THALWEG_CACHE/passes

# snapshot INDEX: notes the work tree's files as they are now, committed or not, in a Git index of its own.
snapshot() {
  cp --preserve=timestamps "$(git rev-parse --git-path index)" "$1"
  GIT_INDEX_FILE=$1 git add --all
}

# list_input INDEX WORD: prints the mode, hash and name of each file. A path that matches no file is an error.
list_input() {
  local pathspecs
  case $2 in
    @*) "${2#@}_input" ;;
    *)
      read -ra pathspecs <<< "${sets[$2]:-$2}"
      GIT_INDEX_FILE=$1 git ls-files --stage -- "${pathspecs[@]}" | grep '' || die "the input $2 names no file"
      ;;
  esac
}

# functions_named TEXT: prints the shell functions that the text names, and those that they name in turn.
functions_named() {
  local text=$1 before='' names
  until [ "$text" = "$before" ]; do
    before=$text
    mapfile -t names < <(grep --only-matching --word-regexp --fixed-strings --file=<(compgen -A function) <<< "$1 $text" | sort --unique)
    text=$(declare -f -- "$1" "${names[@]}" || true)
  done
  echo "$text"
}

# hash_inputs INDEX NAME COMMAND…: the command, the functions that it calls and the compiler count as inputs too.
hash_inputs() {
  local word words
  read -ra words <<< "${inputs[$2]}"
  {
    echo "${@:2}"
    functions_named "${*:3}"
    rustc --version
    for word in "${words[@]}"; do list_input "$1" "$word" || exit; done
  } | sha256sum | cut --characters=-32
}

# store_pass NAME COMMAND…: notes that the suite has passed, unless its inputs have changed since this run began.
store_pass() {
  local at_start now
  snapshot "$logs/$1.index"
  at_start=$(hash_inputs "$logs/index" "$@") || return
  now=$(hash_inputs "$logs/$1.index" "$@") || return

  if [ "$now" != "$at_start" ]; then
    echo "the inputs of $1 changed during this run, so its pass is not stored"
    return
  fi
  mkdir -p "$passes"
  date --utc '+%F %R UTC' > "$passes/$1-$at_start"
}

# with_pass NAME COMMAND…: runs the command in a subshell, and returns its status. With `reuses` set, a stored pass
# replaces the run, and leaves the file $logs/NAME.reused. The command finds the hash in `inputs_hash`.
# Call it with errexit off, and not on the left of `||`, where Bash would ignore errexit in the command too.
with_pass() {
  local inputs_hash pass status
  inputs_hash=$(hash_inputs "$logs/index" "$@") || return
  pass=$passes/$1-$inputs_hash

  if [ -n "${reuses:-}" ] && [ -f "$pass" ]; then
    echo "reused the pass of $(< "$pass")"
    touch "$logs/$1.reused"
    return
  fi

  # A failure or an interruption withdraws an earlier pass.
  rm --force "$pass"
  (set -e; "${@:2}")
  status=$?
  [ "$status" -eq 0 ] || return "$status"

  store_pass "$@"
}
