#!/usr/bin/env bash
# Fills a node of a release with data, and archives its directory for ../archived.rs. Needs kcat and curl.
#
#   bash make.sh VERSION PROGRAMS [PORT]    PROGRAMS has the release's thalwegd and thalweg. The node takes three ports.
#
# The folder VERSION beside this script gets:
#   killed.tar.gz     the node after `kill -9`, with records that no checkpoint covers
#   stopped.tar.gz    the same node after a further start and SIGTERM
#   reads.txt         lines of shell, each with the output that the release gave
set -euo pipefail

if [ $# -lt 2 ] || [ ! -x "$2/thalwegd" ] || [ ! -x "$2/thalweg" ]; then
  echo 'usage: bash make.sh VERSION PROGRAMS [PORT], where the folder PROGRAMS has thalwegd and thalweg' >&2
  exit 2
fi
version=$1
programs=$(realpath "$2")
port=${3:-19092}
admin=127.0.0.1:$((port + 1))
registry=127.0.0.1:$((port + 2))
here=$(dirname "$(realpath "$0")")

# /tmp may lack direct I/O.
work=$(mktemp --directory /var/tmp/thalweg-archive-XXXXXX)
clean_up() {
  jobs -pr | xargs --no-run-if-empty kill -KILL
  wait
  rm -rf "$work"
}
trap clean_up EXIT
mkdir "$work/node" "$work/result"
cd "$work/node"

unset "${!THALWEG_@}" XDG_CONFIG_HOME
export PATH=$programs:$PATH HOME=$work LC_ALL=C THALWEG_BOOTSTRAP=127.0.0.1:$port REGISTRY=--registry=http://$registry

die() { echo "$*" >&2; exit 1; }

# A node records its mount point, and would miss any other than the root on another machine.
[ "$(stat --format %m .)" = / ] || die "/var/tmp must be on the root file system"

is_at_least() { printf '%s\n' "$1" "$version" | sort --version-sort --check=quiet; }

await() {
  for _ in {1..300}; do
    ! "$@" || return 0
    sleep 0.2
  done
  tail "$work/log" >&2
  die "still failing after a minute: $*"
}

start() {
  local settings=("listeners=PLAINTEXT://$THALWEG_BOOTSTRAP" "thalweg.admin.listener=$admin")
  if is_at_least 0.3.0; then
    mkdir -p store
    settings+=("thalweg.registry.listener=$registry" "thalweg.remote.url=file://$PWD/store")
    settings+=(remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=500)
  fi
  printf '%s\n' "${settings[@]}" | cat "$here/node.properties" - > "$work/node.properties"

  thalwegd "$work/node.properties" >> "$work/log" 2>&1 &
  node=$!
  await curl --silent --fail --noproxy '*' --output /dev/null "http://$admin/ready"
}

stop() {
  kill -TERM "$node"
  wait "$node"
}

crash() {
  kill -KILL "$1"
  wait "$1" 2> /dev/null || true
}

# large_records FIRST LAST: 200 kB each, which is a direct append from 0.2.0 on. They compress to almost nothing.
large_records() { seq --format '%0200000.0f' "$1" "$2"; }

has_record() { thalweg consume transactional -e --uncommitted | grep "^$1" > /dev/null; }

# transact ROUND: one producer dies in its transaction. Its successor aborts that, and commits its own.
transact() {
  local producer=(kcat -q -P -b "$THALWEG_BOOTSTRAP" -t transactional -p 0 -m 30 -X transactional.id=shop)
  local input=$work/input-$1

  mkfifo "$input"
  "${producer[@]}" < "$input" &
  # kcat reads whole blocks, so a single line would not be sent.
  {
    seq --format "aborted $1 %0100.0f" 50
    await has_record "aborted $1"
    crash $!
  } > "$input"

  echo "committed $1" | "${producer[@]}"
}

# write ROUND
write() {
  transact "$1"
  seq 100 | sed "s/.*/&:value & of round $1/" | thalweg produce plain -K : -H origin=archive
  for codec in gzip snappy lz4 zstd; do
    seq --format "$codec %.0f" 50 | thalweg produce plain -z "$codec"
  done
  large_records "${1}1" "${1}7" | thalweg produce large -p 0
  printf 'a:1\nb:2\na:\n' | thalweg produce compacted -K : --empty-is-null
  thalweg consume plain -g readers -n 200 > /dev/null
}

# record LINE: adds a line of shell and its output to reads.txt.
record() {
  local output
  output=$(bash -o pipefail -c "$1")
  [ -n "$output" ] || die "no output from: $1"
  printf '$ %s\n%s\n' "$1" "$output" >> "$work/result/reads.txt"
}

# record_topic TOPIC [OPTION]: the checksum and the size of all fields of all records.
record_topic() { record "thalweg consume $* -e -f '%p %o %T %k %s %h\n' | sort | cksum"; }

add_access() {
  echo wonderland | thalweg user create alice
  thalweg acl grant alice --topic plain --produce
  thalweg quota set --user alice --produce 1MiB

  record 'thalweg user list'
  record 'thalweg acl list'
  record 'thalweg quota list'
}

# shellcheck disable=SC2016 # The test has another $REGISTRY.
add_services() {
  echo '{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}' > "$work/order.avsc"
  thalweg schema register "$REGISTRY" orders-value "$work/order.avsc"
  thalweg schema level "$REGISTRY" orders-value --set FULL
  thalweg topic create orders
  seq --format '{"id":%.0f}' 3 | thalweg produce orders --schema orders-value "$REGISTRY"
  thalweg topic create tiered -c remote.storage.enable=true -c segment.bytes=1048576
  large_records 1 7 | thalweg produce tiered
  thalweg backup create archived

  record 'thalweg schema show $REGISTRY orders-value'
  record 'thalweg schema level $REGISTRY orders-value'
  record 'thalweg consume orders -e --decode $REGISTRY'
  # 0.3.0 can crash in a read from the store, so it reads while the records are local.
  record_topic tiered

  thalweg topic alter tiered --set local.retention.bytes=1
  await test ! -e data-0/tiered-0/00000000000000000000.log
}

# archive NAME: without the paths, the names and the users of this machine.
archive() {
  local file=$work/result/$1.tar
  tar --create --file "$file" --sort=name --owner=0 --group=0 --numeric-owner -- *
  if grep --quiet --fixed-strings -e "$work" -e "$programs" -e "$here" "$file"; then
    die "the $1 node's files have a path of this machine"
  fi
  gzip --best --no-name "$file"
}

start
thalweg topic create plain large transactional -p 2 -c segment.bytes=1048576
# The lag is a century, so the records stay as they were read.
thalweg topic create compacted -c cleanup.policy=compact -c min.compaction.lag.ms=3153600000000
thalweg config set broker default message.max.bytes=1000000
write 1
stop

start
if is_at_least 0.2.0; then add_access; fi
if is_at_least 0.3.0; then add_services; fi
write 2

record_topic plain
record_topic large
record_topic transactional --uncommitted
record 'thalweg consume transactional -e'
record "thalweg consume compacted -e -f '%o %k %S\n'"
record 'thalweg group reset-offsets readers --all-topics --to-current --export'
record "thalweg config get topic plain segment.bytes | grep -ow 1048576"
record "thalweg config get broker default message.max.bytes | grep -ow 1000000"
crash "$node"
archive killed

start
stop
archive stopped

mkdir -p "$here/$version"
cp "$work"/result/* "$here/$version/"
