#!/usr/bin/env bash
# Steps for run.sh: bench.yml on hosts 4 and 5, against three hosts and an Apache Kafka at their bridge. KAFKA_LIBS has its jars.
set -euo pipefail
here=$(dirname "$0")
suite=rack
. "$here/hosts.sh"
. "$here/plays.sh"

kafka() { java -Xmx512m -cp "${KAFKA_LIBS:?}/*" "$@" >> "$work/kafka.log" 2>&1; }

step 'three hosts, and Kafka'
make_network
for host in 1 2 3 4 5; do make_host "$host"; done
cat > "$work/kafka.properties" <<END
process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://10.20.0.1:9092,CONTROLLER://127.0.0.1:9093
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:9093
log.dirs=$work/kafka
END
kafka kafka.tools.StorageTool format --cluster-id MkU3OEVBNTcwNTJENDM2Qg --config "$work/kafka.properties"
kafka kafka.Kafka "$work/kafka.properties" &
strip_programs
package=$("$here/../../packaging/build.sh" deb "$work/release" "$work")
for host in 1 2 3 4 5; do await_host "$host"; done
on 5 chown --recursive deploy: /home/deploy/.ssh
cat > "$work/hosts.yml" <<END
all:
  vars:
    ansible_user: deploy
    ansible_ssh_private_key_file: $work/key
    ansible_ssh_common_args: -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR
load:
  hosts:
    load-1: {ansible_host: $(address 4)}
    load-2: {ansible_host: $(address 5)}
  vars:
    bench_program: $work/release/thalweg-bench
    bench_flags: --scale quick --measure 1 --warm-records 3000
thalweg:
  vars:
    thalweg_release: $package
    thalweg_probe: none
    thalweg_cpu_pin: false
    thalweg_properties: {thalweg.cores: 1}
END
play cluster site.yml
pass

step 'both systems, in one report with plots'
play both bench.yml --extra-vars "bench_report=$work/both bench_loads=1k bench_kafka=10.20.0.1:9092 bench_replication=1"
cat "$work/both/RESULTS.md"
grep --quiet --extended-regexp '^[|] MB/s( [|] [0-9][0-9. ]*){4} [|] [0-9.]+× [|]$' "$work/both/RESULTS.md" || fail 'the page lacks a figure'
grep --quiet 'Records of 1 KiB: throughput' "$work/both/results.svg" || fail 'the plot lacks the load'
grep --quiet 'each of 2 hosts' "$work/both/RESULTS.md" || fail 'the page lacks the second host'
refused again 'has a report' bench.yml --extra-vars "bench_report=$work/both"
pass

step 'three replicas, of which that Kafka has too few'
refused replicas 'the rest was measured' bench.yml --extra-vars "bench_report=$work/replicas bench_loads=transactions,commits,shares bench_kafka=10.20.0.1:9092"
cat "$work/replicas/RESULTS.md"
[ "$(grep --count '^| | thalweg | thalweg-cached |' "$work/replicas/RESULTS.md")" = 3 ] || fail 'the page lacks a load of the cluster'
grep --quiet '^## Missing' "$work/replicas/RESULTS.md" || fail 'the page hides the failure'
topics=$(on 1 thalweg topic list)
[[ $topics != *thalweg-bench* ]] || fail "topics are left: $topics"
[[ $(on 4 ls /home/deploy; on 5 ls /home/deploy) != *thalweg-bench* ]] || fail 'files are left'
[ "$(on 5 cat /home/deploy/.ssh/authorized_keys)" = "$(< "$work/key.pub")" ] || fail 'the authorized keys have changed'
pass
summary
