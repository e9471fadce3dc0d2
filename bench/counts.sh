#!/usr/bin/env bash
# Counts a broker's instructions, allocations and system calls for each small request, under Callgrind.
#
#   bench/counts.sh THALWEGD THALWEG_BENCH [PROFILES]    the directory PROFILES keeps the profiles
#
# Use an idle host: requests that queue up share their work. The counts of the idle broker are subtracted. Each node
# has one core, and the kernel's instructions are not counted. The system calls are those of the ring, of futexes and of the
# thread's CPU clock. Needs curl, Valgrind (tried with 3.27), and a broker with its symbols.
set -euo pipefail
daemon=${1:?usage: $0 THALWEGD THALWEG_BENCH [PROFILES]} bench=${2:?usage: $0 THALWEGD THALWEG_BENCH [PROFILES]}
work=$(mktemp --directory)
profiles=${3:-$work}
rate=200 seconds=3
pids=()
trap 'stop; rm -rf "$work"' EXIT

# port NODE LISTENER: below the kernel's ephemeral ports.
port() { echo $((10000 + $$ % 1500 * 12 + $1 * 3 + $2)); }
bootstrap=127.0.0.1:$(port 1 0)

start() {
  local node servers
  servers=$(for node in "$@"; do echo "127.0.0.1:$(port "$node" 1)"; done | paste --serial --delimiters=,)
  for node in "$@"; do
    # Each byte of a `rep` instruction would count as one.
    GLIBC_TUNABLES=glibc.cpu.x86_rep_stosb_threshold=0x40000000:glibc.cpu.x86_rep_movsb_threshold=0x40000000 \
      valgrind --tool=callgrind --compress-strings=no --callgrind-out-file="$work/dump.$node" \
      "$daemon" --override node.id="$node" --override log.dirs="$work/$#-$node" --override thalweg.cores=1 \
      --override listeners="PLAINTEXT://127.0.0.1:$(port "$node" 0)" --override thalweg.rpc.listener="127.0.0.1:$(port "$node" 1)" \
      --override thalweg.admin.listener="127.0.0.1:$(port "$node" 2)" --override controller.quorum.bootstrap.servers="$servers" \
      --override group.initial.rebalance.delay.ms=0 --override offsets.topic.num.partitions=1 \
      --override thalweg.io.backend=io_uring 2> "$work/log.$node" &
    pids+=($!)
  done
  for node in "$@"; do
    curl --silent --fail --retry 30 --retry-delay 1 --retry-all-errors --max-time 1 "http://127.0.0.1:$(port "$node" 2)/ready" > /dev/null ||
      { cat "$work/log.$node" >&2; false; }
  done
}

stop() {
  [ "${#pids[@]}" = 0 ] || { kill -9 "${pids[@]}"; wait "${pids[@]}"; } 2> /dev/null || true
  pids=()
}

tell() { for pid in "${pids[@]}"; do vgdb --pid="$pid" "$1" > /dev/null 2>&1; done; }

# count NAME COMMAND…: prints the three counts of all nodes during the command.
count() {
  tell zero
  "${@:2}" > "$work/load" 2>&1 || { cat "$work/load" >&2; exit 1; }
  tell dump
  cat "$work"/dump.*.* > "$profiles/$1.callgrind"
  rm "$work"/dump.*.*
  awk '
    /^fn=/ { is_inside = /^fn=_?mi_/ }
    /^cfn=/ { allocates = !is_inside && /^cfn=mi_(m|z|re)alloc/; enters = /^cfn=(syscall|rustix::.*clock_gettime_via_syscall)$/ }
    /^calls=/ && allocates { allocations += substr($1, 7) }
    /^calls=/ && enters { calls += substr($1, 7) }
    /^totals:/ { instructions += $2 }
    END { printf "%.0f %.0f %.0f\n", instructions, allocations, calls }
  ' "$profiles/$1.callgrind"
}

# row NAME COUNTS SUBTRACTED_COUNTS
row() {
  awk -v name="$1" -v n=$((rate * seconds)) \
    '{ printf "| %s | %.0f | %.1f | %.1f |\n", name, ($1 - $4) / n, ($2 - $5) / n, ($3 - $6) / n }' <<< "$2 $3"
}

produce() { "$bench" run --bootstrap "$bootstrap" --partitions 1 --size 100 --idempotent --warmup 0 --rate $rate --duration "$@"; }
commit() { "$bench" groups --bootstrap "$bootstrap" --groups 1 --members 1 --rounds 0 --commits $rate --duration "$1"; }

mkdir --parents "$profiles"
printf '| request | instructions | allocations | system calls |\n|---|---|---|---|\n'
start 1
{ produce 1 --tail 1 && commit 1; } > /dev/null 2>&1
idle=$(count idle sleep $seconds)
produced=$(count produce produce $seconds)
fetched=$(count fetch produce $seconds --tail 1)
committed=$(count commit commit $seconds)
row "Produce" "$produced" "$idle"
row "Fetch at the log's end" "$fetched" "$produced"
row "OffsetCommit" "$committed" "$idle"
stop

start 1 2 3
produce 2 --replication 3 > /dev/null 2>&1
idle=$(count idle-cluster sleep $seconds)
replicated=$(count replicated produce $seconds)
row "Produce with three replicas, on all nodes" "$replicated" "$idle"
