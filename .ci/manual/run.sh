#!/usr/bin/env bash
# Builds and tests the manual. The tools are kept in the cache (.ci/cache.sh).
#
#   .ci/manual/run.sh site               builds target/manual, and checks its links and its table of contents
#   .ci/manual/run.sh tutorial FOLDER    runs docs/tutorial.md with the thalwegd and thalweg in FOLDER; needs root
#   .ci/manual/run.sh lint               checks these scripts
set -euo pipefail
here=$(realpath "$(dirname "$0")")
repository=$(realpath "$here/../..")
# shellcheck source=.ci/cache.sh
. "$here/../cache.sh"

die() { echo "$*" >&2; exit 2; }

kept=$THALWEG_CACHE/manual
# The lints and the tutorial can run at the same time.
make_venv() {
  mkdir -p "$kept"
  (cd "$here" && flock 9 && keep_venv "$kept/venv") 9> "$kept/lock"
}

site() {
  local version=0.5.2
  local root=$THALWEG_CACHE/mdbook-$version
  export PATH=$root/bin:$PATH

  if [ "$(mdbook --version 2> /dev/null)" != "mdbook v$version" ]; then
    command -v micromamba > /dev/null || die "the site needs mdBook $version, or micromamba to install it"
    rm -rf "$root"
    micromamba create -y -q -p "$root" -c conda-forge "mdbook=$version"
  fi

  python3 "$here/book.py"
}

tutorial() {
  [[ -x $1/thalwegd && -x $1/thalweg ]] || die "$1 lacks thalwegd or thalweg"
  [ "$(id -u)" -eq 0 ] || die 'the test makes a network namespace, which needs root'
  make_venv
  PATH=$(realpath "$1"):$PATH:$kept/venv/bin
  scratch=$(mktemp --directory)
  trap 'rm -rf "$scratch"' EXIT

  # DuckDB looks there before it downloads an extension.
  local extensions
  extensions=$scratch/.duckdb/extensions/$(duckdb -csv -noheader -c "SELECT version() || '/' || platform FROM pragma_platform()")
  mkdir -p "$extensions"
  find "$kept/venv" -name '*.duckdb_extension' -exec ln -s {} "$extensions" \;

  # In namespaces of their own, all ports are free, no other host can be reached, and no node outlives the test.
  setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc \
    bash -ec 'ip link set lo up; timeout 600 "$@"; exit' tutorial \
    python3 "$here/tutorial.py" "$repository/docs/tutorial.md" "$scratch"
}

lint() {
  (cd "$repository" && shellcheck --external-sources "$here/run.sh")

  cd "$here"
  make_venv
  "$kept/venv/bin/ruff" format --quiet --no-cache --diff
  "$kept/venv/bin/ruff" check --quiet --no-cache
  local clients=("$repository"/tests/broker/clients/python/{columns,generated,lake,tables,violation}.py)
  "$kept/venv/bin/ruff" format --quiet --no-cache --config pyproject.toml --diff "${clients[@]}"
  "$kept/venv/bin/ruff" check --quiet --no-cache --config pyproject.toml "${clients[@]}"
  "$kept/venv/bin/mypy" --no-error-summary --cache-dir "$kept/mypy" .
}

case "${1:-} $#" in
  'site 1') site ;;
  'tutorial 2') tutorial "$2" ;;
  'lint 1') lint ;;
  *) die "usage: $0 site | tutorial FOLDER | lint" ;;
esac
