# Sets THALWEG_CACHE, the folder for downloads and third-party tools. It outlives a checkout, and may be deleted
# between runs. testkit/src/places.rs has the same rule.
# shellcheck shell=bash
THALWEG_CACHE=${THALWEG_CACHE:-${XDG_CACHE_HOME:-${HOME:-}/.cache}/thalweg}
mkdir -p "$THALWEG_CACHE" 2> /dev/null || THALWEG_CACHE=$(dirname "${BASH_SOURCE[0]}")/../target/cache
mkdir -p "$THALWEG_CACHE"
THALWEG_CACHE=$(realpath "$THALWEG_CACHE")
export THALWEG_CACHE
