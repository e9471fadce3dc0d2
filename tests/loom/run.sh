#!/usr/bin/env bash
# Checks the reactor's memory orderings. The package is outside the workspace, whose crates loom would give further features.
set -euo pipefail
cd "$(dirname "$0")"
cargo fmt --check
RUSTC_WORKSPACE_WRAPPER=$(realpath ../../.ci/clippy.sh) cargo test --locked --target-dir ../../target/loom
