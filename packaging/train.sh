#!/usr/bin/env bash
# Builds an instrumented broker, loads it on loopback, and writes the profile that guides build.sh's compiler.
#
#   packaging/train.sh PROFILE TARGET_DIR TRIPLE
#
# LLVM_PROFDATA names llvm-profdata in rustc's version of LLVM. By default it comes from rustup.
set -euo pipefail
[ $# -eq 3 ] || { echo "usage: $0 PROFILE TARGET_DIR TRIPLE" >&2; exit 1; }
profile=$1 target=$2 triple=$3

profdata=${LLVM_PROFDATA:-$(rustc --print target-libdir)/../bin/llvm-profdata}
[ -n "${LLVM_PROFDATA:-}" ] || [ -x "$profdata" ] || rustup component add llvm-tools || true
command -v "$profdata" > /dev/null || { echo "$profdata is missing: name it in LLVM_PROFDATA" >&2; exit 1; }

# The counters live in a mapped file, because `compare` kills its brokers. Such a file has no room for profiles of values.
# Symbols depend on Cargo's profile and on the features of all programs, so only flags may differ from the final build.
flags='-Cprofile-generate -Cllvm-args=-runtime-counter-relocation -Cllvm-args=-disable-vp -Cdebuginfo=0'
build() {
  RUSTFLAGS="${RUSTFLAGS:-} $flags" cargo build --manifest-path "$(dirname "$0")/../Cargo.toml" --locked --profile dist \
    --target-dir "$target" --target "$triple" "$@"
}
build
build --package thalweg-goals
programs=$target/$triple/dist

work=$(mktemp --directory "$target/training-XXXXXX")
trap 'rm -rf "$work"' EXIT
export LLVM_PROFILE_FILE=$work/%m%c.profraw

# train COMMAND…
train() {
  "$@" --scale quick --quiet 0 --work "$work" --out "$work/out" > /dev/null
  rm -r "$work/out"
}

train "$programs/thalweg-bench" compare --systems thalweg --memory-mib 0 --headline 1k,batches,scattered,lz4,zstd,transactions,shares
# Each small request counts once, and each byte of a large one. So they run longer.
train "$programs/thalweg-bench" compare --systems thalweg,thalweg-cached --memory-mib 0 --measure 8 --headline clients,commits
train "$programs/thalweg-bench" compare --systems thalweg tail catch-up tls cluster
train "$programs/thalweg-goals" --systems thalweg registry console proxy

# Without --sparse, functions that have not run would be optimised for size.
"$profdata" merge --sparse --output "$profile" "$work"/*.profraw
