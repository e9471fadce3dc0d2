#!/usr/bin/env bash
# Tests the package, the static archive and the container image on the hosts of ansible/tests.
#
#   packaging/tests/run.sh FOLDER [ARCHIVE]    FOLDER has the programs for the package; install.sh makes the archive
#
# Needs root and Debian, and the packages that .ci/toolchains.sh installs.
set -euo pipefail
here=$(realpath "$(dirname "$0")")
programs=${1:?usage: $0 FOLDER [ARCHIVE]}
shellcheck --external-sources --source-path="$here/../../ansible/tests" "$here"/*.sh "$here"/../build.sh "$here"/../debian/p*
ARCHIVE=$(realpath "${2:-$("$here/install.sh" "$here/../../target/installed")}") \
  exec "$here/../../ansible/tests/run.sh" "$programs" "$here/steps.sh"
