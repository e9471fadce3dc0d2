#!/usr/bin/env bash
# A compiler wrapper that runs Clippy and fails on any warning. Cargo uses it for the workspace's own crates
# (RUSTC_WORKSPACE_WRAPPER). The first argument is the path of rustc, which is dropped.
shift
exec clippy-driver "$@" -D warnings
