# Sets THALWEG_CACHE, the folder for downloads and third-party tools. It outlives a checkout, and may be deleted
# between runs. tests/testkit/src/places.rs has the same rule. Also defines keep_venv.
# shellcheck shell=bash
THALWEG_CACHE=${THALWEG_CACHE:-${XDG_CACHE_HOME:-${HOME:-}/.cache}/thalweg}
mkdir -p "$THALWEG_CACHE" 2> /dev/null || THALWEG_CACHE=$(dirname "${BASH_SOURCE[0]}")/../target/cache
mkdir -p "$THALWEG_CACHE"
THALWEG_CACHE=$(realpath "$THALWEG_CACHE")
export THALWEG_CACHE

# keep_venv DIR: makes a virtual environment of Python 3.15 with ./requirements.txt, unless DIR already is one.
keep_venv() {
  if [ -x "$1/bin/python3.15" ] && cmp --silent requirements.txt "$1/requirements.txt"; then return 0; fi
  rm -rf "$1"
  # DIR may be on the PATH.
  hash -r
  python3.15 -m venv "$1"
  "$1/bin/pip" install --quiet --no-compile --requirement requirements.txt
  cp requirements.txt "$1/"
}
