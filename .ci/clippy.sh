#!/usr/bin/env bash
# A compiler wrapper that runs Clippy and fails on any warning. The small workspaces in tests/fuzz and tests/loom use it
# (RUSTC_WORKSPACE_WRAPPER), which saves them a second build. The first argument is the path of rustc, which is dropped.
shift
exec clippy-driver "$@" -D warnings
