#!/usr/bin/env bash
# The linters. steps.sh runs them, with the programs of requirements.txt on the PATH.
set -euo pipefail
cd "$(dirname "$0")/.."

yamllint --strict .
ansible-lint -q --strict
shellcheck --external-sources --source-path=tests:.. roles/thalweg/files/thalweg-unlock tests/{apply,bench,lint,luks,older,platforms,plays}.sh
# RHEL 9 has Python 3.9.
ruff check --quiet --no-cache --target-version py39 --line-length 150 roles/thalweg/library
mypy --strict --ignore-missing-imports --no-error-summary --cache-dir /dev/null roles/thalweg/library
