#!/bin/sh
# Measures an idle cluster for one minute: three nodes on loopback, and many partitions with three replicas each.
#   bench/idle-cluster.sh THALWEGD THALWEG [PARTITIONS] [SECONDS]
# CPU time comes from /proc/PID/stat, so other load on the host hardly affects it. Bytes and frames between the nodes come
# from their own counters (/metrics).
set -eu
daemon=$1 tool=$2 partitions=${3:-3000} seconds=${4:-60}
dir=$(mktemp -d)
pids=
trap 'for pid in $pids; do kill -9 "$pid" 2>/dev/null || true; done; rm -rf "$dir"' EXIT
# These are below the kernel's ephemeral ports.
base=$((10000 + $$ % 2000 * 9))
port() { echo $((base + $1 * 3 + $2)); }
servers=127.0.0.1:$(port 0 1),127.0.0.1:$(port 1 1),127.0.0.1:$(port 2 1)
for n in 0 1 2; do
  "$daemon" --override node.id=$((n + 1)) --override log.dirs="$dir/$n" --override thalweg.cores=1 \
    --override listeners=PLAINTEXT://127.0.0.1:$(port $n 0) --override thalweg.rpc.listener=127.0.0.1:$(port $n 1) \
    --override thalweg.admin.listener=127.0.0.1:$(port $n 2) --override controller.quorum.bootstrap.servers="$servers" \
    2> "$dir/$n.log" &
  pids="$pids $!"
done
for n in 0 1 2; do
  tries=0
  until curl -sf "http://127.0.0.1:$(port $n 2)/ready" > /dev/null; do
    tries=$((tries + 1)); [ $tries -lt 300 ] || { cat "$dir"/*.log; exit 1; }
    sleep 0.2
  done
done
"$tool" --bootstrap 127.0.0.1:$(port 0 0) --timeout 300 topic create idle -p "$partitions" --replication-factor 3
# Waits for the elections, and for the replicas to become quiet.
sleep 30
cpu() { for pid in $pids; do awk '{ sub(/.*\) /, ""); print $12 + $13 }' "/proc/$pid/stat"; done | awk '{ s += $1 } END { print s }'; }
sum() { for n in 0 1 2; do curl -s "http://127.0.0.1:$(port $n 2)/metrics"; done | awk -v name="thalweg_$1" 'index($1, name) == 1 { s += $2 } END { printf "%d", s }'; }
cpu0=$(cpu) bytes0=$(sum peer_sent_bytes_total) frames0=$(sum peer_sent_frames_total)
sleep "$seconds"
cpu1=$(cpu) bytes1=$(sum peer_sent_bytes_total) frames1=$(sum peer_sent_frames_total)
echo "$partitions partitions, three nodes, $seconds s: CPU $(((cpu1 - cpu0) * 1000 / $(getconf CLK_TCK))) ms," \
  "sent $(((bytes1 - bytes0) / seconds)) B/s in $(((frames1 - frames0) / seconds)) frames/s, awake replicas $(sum raft_awake_groups)"
