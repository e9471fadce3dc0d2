#!/usr/bin/env bash
# Fills a node or a cluster of a release with data, and archives its directories for ../archived.rs. Needs kcat and curl.
#
#   bash make.sh VERSION PROGRAMS node|cluster    PROGRAMS has the release's thalwegd and thalweg.
#
# The folder VERSION beside this script, or VERSION/cluster, gets:
#   killed.tar.gz     the directories after `kill -9`, with records that no checkpoint covers
#   stopped.tar.gz    the same after a further start and SIGTERM
#   reads.txt         lines of shell, each with the output that the release gave
#   peers.txt         the addresses at which a cluster's nodes expect each other
#
# A node's archive has `data-0`. A cluster's has `node-1/data-0` to `node-3/data-0`. From 0.3.0 on, both have the remote
# store in `store`, and a cluster's has its link's source in `source/data-0`.
set -euo pipefail

if [ $# -ne 3 ] || [ ! -x "$2/thalwegd" ] || [ ! -x "$2/thalweg" ] || [[ ! $3 =~ ^(node|cluster)$ ]]; then
  echo 'usage: bash make.sh VERSION PROGRAMS node|cluster, where the folder PROGRAMS has thalwegd and thalweg' >&2
  exit 2
fi
version=$1
programs=$(realpath "$2")
kind=$3
here=$(dirname "$(realpath "$0")")

# A cluster's metadata holds its nodes' addresses. Each release has its own part of the loopback network, so the tests
# can run all archives at once.
IFS=. read -r major minor patch <<< "$version"
network=127.$((100 + major)).$((10 * minor + patch))
kafka_port=19092
admin_port=19093
registry_port=19094
peer_port=19095
peers=$network.1:$peer_port,$network.2:$peer_port,$network.3:$peer_port
source_host=$network.4

# /tmp may lack direct I/O.
work=$(mktemp --directory /var/tmp/thalweg-archive-XXXXXX)
clean_up() {
  jobs -pr | xargs --no-run-if-empty kill -KILL
  wait
  rm -rf "$work"
}
trap clean_up EXIT
mkdir "$work/data" "$work/result"
cd "$work/data"

unset "${!THALWEG_@}" XDG_CONFIG_HOME
export PATH=$programs:$PATH HOME=$work LC_ALL=C
export THALWEG_BOOTSTRAP=$network.1:$kafka_port REGISTRY=--registry=http://$network.1:$registry_port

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

is_cluster() { [ "$kind" = cluster ]; }
has_services() { is_at_least 0.3.0; }
has_link() { is_cluster && has_services; }

# The running nodes.
pids=()
hosts=()

# spawn DIRECTORY HOST SETTING…
spawn() {
  local directory=$1 host=$2
  local file=$work/$host.properties
  shift 2

  cp "$here/node.properties" "$file"
  printf '%s\n' "listeners=PLAINTEXT://$host:$kafka_port" "thalweg.admin.listener=$host:$admin_port" "$@" >> "$file"

  mkdir -p "$directory"
  env --chdir "$directory" thalwegd "$file" >> "$work/log" 2>&1 &
  pids+=($!)
  hosts+=("$host")
}

# spawn_with_services DIRECTORY HOST SETTING…: with a registry and the store, if the release has them.
spawn_with_services() {
  local settings=()
  if has_services; then
    mkdir -p store
    settings+=("thalweg.registry.listener=$2:$registry_port" "thalweg.remote.url=file://$PWD/store")
    settings+=(remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=500)
  fi
  spawn "$@" "${settings[@]}"
}

is_healthy() { thalweg cluster health > /dev/null 2>&1; }

start() {
  if is_cluster; then
    for id in 1 2 3; do
      spawn_with_services "node-$id" "$network.$id" "node.id=$id" default.replication.factor=3 \
        "thalweg.rpc.listener=$network.$id:$peer_port" "controller.quorum.bootstrap.servers=$peers"
    done
  else
    spawn_with_services . "$network.1"
  fi
  if has_link; then spawn source "$source_host"; fi

  for host in "${hosts[@]}"; do
    await curl --silent --fail --noproxy '*' --output /dev/null "http://$host:$admin_port/ready"
  done
  await is_healthy
}

stop() {
  kill -TERM "${pids[@]}"
  for pid in "${pids[@]}"; do wait "$pid"; done
  pids=()
  hosts=()
}

# crash PID…
crash() {
  kill -KILL "$@"
  wait "$@" 2> /dev/null || true
}

crash_nodes() {
  crash "${pids[@]}"
  pids=()
  hosts=()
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
  await is_first_segment_only_remote
}

is_first_segment_only_remote() { [ -z "$(find . -path '*/tiered-0/00000000000000000000.log')" ]; }

has_link_cut() { thalweg link status east --json | grep -E '"cut_age_ms": *[0-9]' > /dev/null; }
has_mirrored_records() { [ "$(thalweg consume clicks -e 2> /dev/null)" = "$(seq 10)" ]; }
has_mirrored_offset() { thalweg group describe visitors > /dev/null 2>&1; }

add_link() {
  local source=$source_host:$kafka_port

  thalweg topic create clicks -b "$source"
  seq 10 | thalweg produce clicks -b "$source"
  thalweg consume clicks -g visitors -n 4 -b "$source" > /dev/null
  thalweg link create east --from "$source" --topics clicks
  await has_mirrored_records
  await has_mirrored_offset
  await has_link_cut

  record_topic clicks
  record 'thalweg group reset-offsets visitors --all-topics --to-current --export'
}

# A backup takes a cut, which stays when the backup is deleted.
take_cut() {
  thalweg backup create passing
  thalweg backup delete passing
}

# archive NAME: without the paths, the names and the users of this machine.
archive() {
  local file=$work/result/$1.tar
  tar --create --file "$file" --sort=name --owner=0 --group=0 --numeric-owner -- *
  if grep --quiet --fixed-strings -e "$work" -e "$programs" -e "$here" "$file"; then
    die "the archive $1 has a path of this machine"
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
if has_services; then add_services; fi
if has_link; then add_link; fi
write 2

record_topic plain
record_topic large
record_topic transactional --uncommitted
record 'thalweg consume transactional -e'
record "thalweg consume compacted -e -f '%o %k %S\n'"
record 'thalweg group reset-offsets readers --all-topics --to-current --export'
record "thalweg config get topic plain segment.bytes | grep -ow 1048576"
record "thalweg config get broker default message.max.bytes | grep -ow 1000000"
if is_cluster && has_services; then take_cut; fi
crash_nodes
archive killed

start
stop
archive stopped

folder=$here/$version
if is_cluster; then
  folder+=/cluster
  echo "$peers" > "$work/result/peers.txt"
fi
mkdir -p "$folder"
cp "$work"/result/* "$folder/"
