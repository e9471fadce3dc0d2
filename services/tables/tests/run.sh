#!/usr/bin/env bash
# Reads tables with pyiceberg, DuckDB, Iceberg's Java library and Spark, and compares one with PostgreSQL.
#
#   services/tables/tests/run.sh FOLDER [ARGUMENT…]    FOLDER has thalwegd and thalweg; the arguments are pytest's
#   services/tables/tests/run.sh --prepare             only installs the tools
#
# Needs root. The packages are kept in the cache (.ci/cache.sh).
set -euo pipefail

die() { echo "$*" >&2; exit 1; }

# That of .ci/cache.sh knows only Python 3.15.
keep_older_venv() {
  local python
  python=python$(< .python-version)
  if [ -x "$1/bin/$python" ] && cmp --silent requirements.txt "$1/requirements.txt"; then return 0; fi
  rm -rf "$1"
  "$python" -m venv "$1"
  "$1/bin/pip" install --quiet --no-compile --requirement requirements.txt
  cp requirements.txt "$1/"
}

# keep_java NAME: fetches the jars of NAME/pom.xml, and compiles the classes in NAME.
keep_java() {
  local built=$kept/$1
  if ! cmp --silent "$1/pom.xml" "$built/pom.xml"; then
    rm -rf "$built"
    mvn --batch-mode --quiet --file "$1/pom.xml" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies \
      -DincludeScope=runtime -DoutputDirectory="$built"
    cp "$1/pom.xml" "$built/"
  fi
  javac -J-XX:TieredStopAtLevel=1 --release 25 -proc:none -classpath "$built/*" -d "$built" "$1"/*.java "${@:2}"
}

[ $# -gt 0 ] || die "usage: $0 FOLDER [ARGUMENT…]"
[ "$1" = --prepare ] || programs=$(realpath "$1")
[ "$(id -u)" -eq 0 ] || die "the tests make a network namespace, which needs root"
cd "$(dirname "$0")"
# shellcheck source=/dev/null
. ../../../.ci/cache.sh
kept=$THALWEG_CACHE/tables
postgresql_version=18.6
postgresql=$kept/postgresql-$postgresql_version
mkdir -p "$kept"
export PYTHONPYCACHEPREFIX=$kept/pycache RUFF_NO_CACHE=true PIP_DISABLE_PIP_VERSION_CHECK=1
[ -x "$THALWEG_CACHE/stores/bin/minio" ] || die 'MinIO is missing: run .ci/toolchains.sh'

# Two runs at the same time do not fetch the same things.
exec {lock}> "$kept/lock"
flock --timeout 900 "$lock" || die "another run has been fetching packages for a quarter of an hour"
keep_older_venv "$kept/venv"
keep_java iceberg Queries.java
keep_java spark Queries.java
keep_java connect
[ -x "$postgresql/bin/postgres" ] || micromamba create -y -q -p "$postgresql" -c conda-forge "postgresql=$postgresql_version"
exec {lock}>&-
[ "$1" != --prepare ] || exit 0
shift

export PATH=$programs:$kept/venv/bin:$postgresql/bin:$PATH
shellcheck run.sh
ruff format --quiet --diff
ruff check --quiet

# In namespaces of their own, all ports are free, no other host can be reached, and no process outlives the tests.
export AWS_EC2_METADATA_DISABLED=true SPARK_LOCAL_IP=127.0.0.1 SPARK_LOCAL_HOSTNAME=localhost TZ=UTC
no_proxy='*' exec setpriv --pdeathsig KILL unshare --net --pid --fork --kill-child --mount-proc \
  bash -ec 'ip link set lo up; timeout --signal=INT --kill-after=20 1200 "$@"; exit' tests pytest --quiet "$@"
