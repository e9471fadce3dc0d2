#!/usr/bin/env bash
# What run.sh runs where the hosts are.
set -euo pipefail
here=$(dirname "$0")
suite=ansible
. "$here/hosts.sh"
. "$here/plays.sh"

secret=not-for-anybodys-eyes

now() { python3 -c 'import time; print(time.monotonic_ns() // 1000)'; }
# stopped_since TIME HOST…: these hosts' brokers, and no others, were stopped since then, and each only when the one before it served again.
stopped_since() {
  local since=$1 host from until before=$1 wanted
  shift
  wanted=$*
  for host in 1 2 3; do
    from=$(on "$host" systemctl show thalweg --property=ActiveExitTimestampMonotonic --value)
    until=$(on "$host" journalctl --unit=thalweg --output=short-monotonic | sed -n 's/^\[ *\([0-9]*\)[.]\([0-9]*\)\].*INFO serving clients.*/\1\2/p' | tail -1)
    [ -n "$until" ] || fail "the broker on host $host never served"
    [ "$from" -le "$since" ] || echo "$from $until $host"
  done | sort --numeric-sort > "$work/stops"
  while read -r from until host; do
    [ "$from" -gt "$before" ] || fail "the broker on host $host stopped before the one before it served again: $(tr '\n' ';' < "$work/stops")"
    before=$until
  done < "$work/stops"
  [ "$(cut --delimiter=' ' --fields=3 "$work/stops" | sort | xargs)" = "$wanted" ] \
    || fail "hosts whose brokers were stopped should be '$wanted', and are: $(tr '\n' ';' < "$work/stops")"
}

# all_up COUNT: the cluster has so many brokers, and nothing is wrong with it.
all_up() {
  local health
  health=$(on 1 thalweg cluster health) || fail "the cluster is not healthy: $health"
  [[ $health == *" $1 (all up)"* ]] || fail "there should be $1 brokers: $health"
}

await_health() {
  for _ in {1..120}; do on 1 thalweg cluster health > /dev/null 2>&1 && break; sleep 1; done
  all_up 3
}

prometheus_api() {
  on 4 python3 -c 'import sys, urllib.request as web; print(web.urlopen(sys.argv[1]).read().decode())' "http://127.0.0.1:9090/api/v1/$1"
}
# await_query QUERY: Prometheus must return a series for it.
await_query() {
  for _ in {1..60}; do
    [[ $(on 4 promtool query instant http://127.0.0.1:9090 "$1") != *'=>'* ]] || return 0
    sleep 0.5
  done
  fail "Prometheus has no result for $1: $(prometheus_api targets)"
}

step 'hosts, and the linters beside them'
bash "$here/lint.sh" > "$work/lint.log" 2>&1 &
lint=$!
make_network
if [ -z "$SHORT" ]; then
  truncate --size 2G "$work/vault.image"
  mkfs.ext4 -q -O encrypt "$work/vault.image"
  mount --mkdir --options loop "$work/vault.image" "$work/host-3/vault"
fi
for host in 1 2 3 4; do make_host "$host"; done
strip_programs
tar --directory "$work/release" --create --use-compress-program='gzip -1' --file "$work/first.tar.gz" thalwegd thalweg thalweg-bench
# The same programs as two packages.
first=$("$here/../../packaging/build.sh" deb "$work/release" "$work")
second=$(PACKAGE_REVISION=2 "$here/../../packaging/build.sh" deb "$work/release" "$work")
for host in 1 2 3 4; do await_host "$host"; done
# Of the kernel's settings that all hosts share, a host has a file of its own to write to: one of them forbids io_uring.
for name in io_uring_disabled io_uring_group; do
  on 1 sh -c "echo 2 > /root/$name && mount --bind /root/$name /proc/sys/kernel/$name"
done
defrag=/sys/kernel/mm/transparent_hugepage/defrag
on 1 sh -c "echo '[always]' | tee /root/enabled > /root/defrag && mount --bind /root/defrag $defrag &&
  mount --bind /root/enabled ${defrag%/*}/enabled"
cat > "$work/hosts.yml" <<EOF
all:
  vars:
    ansible_user: deploy
    ansible_ssh_private_key_file: $work/key
    ansible_ssh_common_args: -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o LogLevel=ERROR
monitoring:
  hosts:
    monitor-1: {ansible_host: $(address 4), monitoring_grafana: false, monitoring_cluster: tested, monitoring_scrape_interval: 1s}
thalweg:
  hosts:
    # One drive is measured: all of them at once would only measure each other.
    broker-1: {thalweg_probe: quick, thalweg_tune: [huge-pages], thalweg_registry: true, thalweg_proxy: true, thalweg_console: true}
    # The unit hides home directories.
    broker-2: {thalweg_data_dirs: [/home/drive], thalweg_registry: true, thalweg_registry_port: 8082, thalweg_proxy: true, thalweg_proxy_port: 8083}
    # The change of release takes this host from an archive to the package.
    broker-3: {thalweg_release: $work/first.tar.gz}
  vars:
    thalweg_release: $first
    thalweg_probe: none
    # All hosts share these CPUs.
    thalweg_cpu_pin: false
    thalweg_registry_security_listener: SASL_PLAINTEXT
    thalweg_proxy_security_listener: SASL_PLAINTEXT
    thalweg_console_security_listener: SASL_PLAINTEXT
    thalweg_properties:
      default.replication.factor: 3
      min.insync.replicas: 2
      thalweg.cores: 1
      listeners: SASL_PLAINTEXT://{{ thalweg_address }}:9093,PLAINTEXT://{{ thalweg_address }}:9092
      sasl.enabled.mechanisms: [PLAIN]
      # The brokers begin open to strangers.
      thalweg.rpc.secret.required: false
    thalweg_secret_properties:
      listener.name.sasl_plaintext.plain.sasl.jaas.config: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="$secret";
    thalweg_client_properties:
      security.protocol: SASL_PLAINTEXT
      sasl.mechanism: PLAIN
      sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="$secret";
EOF
wait "$lint" || { cat "$work/lint.log"; fail 'the linters have something to say'; }
pass

mistakes() {
  step mistakes
  refused misspelt 'Unknown role variables: thalweg_rak' site.yml --limit broker-1 --extra-vars thalweg_rak=a
  refused wrong-type 'thalweg_ready_timeout' site.yml --limit broker-1 --extra-vars thalweg_ready_timeout=soon
  refused twins 'all have thalweg_node_id 1' site.yml --extra-vars '{"thalweg_node_id": 1}'
  refused no-checksum 'thalweg_release_checksum must be set' site.yml --limit broker-1 --extra-vars thalweg_release=https://example.org/thalweg.deb
  echo 'thalweg: {hosts: {broker-4: {ansible_host: 10.20.0.11}}}' > "$work/fourth.yml"
  refused no-number 'missing required arguments: thalweg_node_id' site.yml --inventory "$work/fourth.yml"
  play dry site.yml --check --limit broker-1
  for host in 1 2 3; do
    [ -z "$(on "$host" find /etc/thalweg /opt/thalweg /etc/systemd/system/thalweg.service 2> /dev/null)" ] \
      || fail "a dry run, or one that was refused, changed host $host"
  done
  pass
}
[ -n "$SHORT" ] || mistakes

step 'three hosts from nothing'
play first site.yml -vvv --extra-vars '{thalweg_apply: {topics: {orders: {partitions: 6, replicas: 3}}}}'
[[ $(on 2 thalweg topic list) == *orders* ]] || fail 'the topic of thalweg_apply is missing'
on 3 thalweg produce orders one two three
[ "$(on 1 thalweg consume orders --until-end | sort | xargs)" = 'one three two' ] || fail 'the records are not there'
[ "$(on 1 cat /proc/sys/kernel/io_uring_disabled)" = 1 ] || fail 'io_uring is not allowed on host 1'
on 1 grep --quiet '^thalweg.io.backend=io_uring$' /etc/thalweg/server.properties || fail 'host 1 does not demand io_uring'
[ "$(on 1 cat $defrag)" = defer ] || fail 'host 1 was not tuned'
grep --quiet 'why: Timestamps' "$work/first.log" || fail 'the run did not report that the hosts have no time daemon'
on 2 dpkg --verify thalweg > /dev/null || fail 'host 2 has no package'
on 1 test ! -e /var/lib/thalweg/standalone || fail 'the package started a broker of its own'
on 1 test -s /var/lib/thalweg/thalweg-probe.json || fail 'the drive of host 1 was not measured'
pass

step 'a drill of a link'
# The source is a second broker on host 2.
source=$(address 2):9492
on 2 systemd-run --quiet --unit=source /usr/bin/thalwegd --override "listeners=PLAINTEXT://$source" \
  --override log.dirs=/var/tmp/source --override thalweg.cores=1 --override thalweg.admin.listener=127.0.0.1:9494
for _ in {1..120}; do on 1 thalweg link create east --from "$source" --topics 'east-.*' > "$work/link.log" 2>&1 && break; sleep 0.5; done
play drill drill.yml --extra-vars 'link=east recovery_point_ms=60000'
grep --quiet 'recovery time [0-9]* ms' "$work/drill.log" || fail 'the drill gave no figures'
[ -n "$SHORT" ] || refused slow-drill 'An objective is missed' drill.yml --extra-vars 'link=east recovery_time_ms=0'
on 1 thalweg link delete east
on 2 systemctl stop source
pass

step 'a schema is registered on one host, and read on another'
versions=subjects/orders-value/versions
answer=$(ask_http 3 "http://$(address 1):8081/$versions" '"string"')
[[ $answer == 401* ]] || fail "the registry needs no login: $answer"
answer=$(ask_http 3 "http://admin:$secret@$(address 1):8081/$versions" '"string"')
[[ $answer =~ ^200.*\"id\":([0-9]+) ]] || fail "the registration failed: $answer"
id=${BASH_REMATCH[1]}
[ "$id" -gt 100000 ] || fail "the schema ids have not skipped after the drill's failover: $answer"
answer=$(ask_http 3 "http://admin:$secret@$(address 2):8082/schemas/ids/$id")
[[ $answer == 200*'"schema":"\"string\""'* ]] || fail "host 2 lacks the schema's id: $answer"
answer=$(ask_http 3 "http://admin:$secret@$(address 2):8082/$versions")
[ "$answer" = '200 [1]' ] || fail "host 2 lacks the schema: $answer"
! on 3 grep registry /etc/thalweg/server.properties || fail 'host 3 has a registry without thalweg_registry'
pass

step 'records go through the HTTP proxies of two hosts'
on 3 thalweg topic create hooks --partitions 1
answer=$(ask_http 3 "http://$(address 1):8082/topics/hooks/raw" anonymous)
[[ $answer == 401* ]] || fail "the proxy needs no login: $answer"
proxies=("$(address 1):8082" "$(address 2):8083")
for proxy in "${proxies[@]}"; do
  answer=$(ask_http 3 "http://admin:$secret@$proxy/topics/hooks/raw" "$proxy")
  [[ $answer == 200* ]] || fail "the proxy at $proxy refused a record: $answer"
done
[ "$(on 3 thalweg consume hooks --until-end | xargs)" = "${proxies[*]}" ] || fail 'the topic does not have one record from each proxy'
! on 3 grep proxy /etc/thalweg/server.properties || fail 'host 3 has a proxy without thalweg_proxy'
pass

step 'the console asks for a login, and without TLS only on its own host'
answer=$(ask_http 1 http://127.0.0.1:8080/login)
[[ $answer == 200*'name="password"'* ]] || fail "the console shows no login: $answer"
! ask_http 3 "http://$(address 1):8080/login" 2> /dev/null || fail 'the console serves other hosts without TLS'
pass
end_of_short_form

step 'the same again'
changes_nothing again site.yml
changes_nothing again-dry site.yml --check --limit broker-1
pass

step 'Prometheus scrapes the brokers'
refused unexposed 'Set thalweg_expose_metrics' monitoring.yml --extra-vars thalweg_expose_metrics=false
play monitoring monitoring.yml
await_query 'count(thalweg_brokers{job="thalweg", cluster="tested"}) == 3'
rules=$(cat "$here"/../../monitoring/prometheus/{alerts,recording}.yml | grep --count --extended-regexp '^ *- (alert|record):')
loaded=$(prometheus_api rules | grep --only-matching --extended-regexp '"type":"(alerting|recording)"' | wc -l || true)
[ "$loaded" -eq "$rules" ] || fail "Prometheus has $loaded of $rules rules"
[[ $(prometheus_api targets) == *"$(address 1):9644/metrics\""* ]] || fail 'Prometheus does not scrape the broker'
on 4 systemctl stop prometheus
pass

step 'a broker before 0.4.0 is not upgraded alone'
on 1 mv /usr/local/bin/thalweg /root/thalweg
on 1 sh -c 'printf "#!/bin/sh\necho thalweg 0.3.0\n" > /usr/local/bin/thalweg && chmod +x /usr/local/bin/thalweg'
refused too-old 'Stop all brokers' site.yml --limit broker-1
on 1 mv /root/thalweg /usr/local/bin/thalweg
pass

step 'restarts, another setting, another release and a secret, while records are written'
[[ $(on 1 thalweg cluster health) == *'open to strangers 1,2,3'* ]] || fail 'nobody says that strangers can join'
"$binaries/thalweg-bench" verify --bootstrap "$(address 1):9092,$(address 2):9092,$(address 3):9092" --topic verified --partitions 6 \
  --replication 3 --producers 2 --idempotent --rate 500 --read-every-s 30 --duration 600 > "$work/verify.log" 2>&1 &
verify=$!
began=$(now)
play restart rolling-restart.yml
stopped_since "$began" 1 2 3
sed -i '/begin open to strangers/,+1 d' "$work/hosts.yml"
began=$(now)
# These are the settings of a release that allowed logins without a secret.
for host in 1 2 3; do on "$host" sed -i '/^thalweg.rpc.secret/d' /etc/thalweg/server.properties; done
refused open-restart 'Set thalweg.rpc.secret.file' rolling-restart.yml
echo 'thalweg: {vars: {thalweg_files: {new.pem: pending}}}' > "$work/files.yml"
sed 's/^\( *\)thalweg.cores: 1$/&\n\1thalweg.rpc.secret.file: ""/' "$work/hosts.yml" > "$work/open.yml"
refused open-change 'would not start with these settings' site.yml --inventory "$work/open.yml" --inventory "$work/files.yml"
stopped_since "$began"
play change site.yml --extra-vars "thalweg_release=$second thalweg_rack=z"
stopped_since "$began" 1 2 3
[ "$(on 1 thalweg cluster members | awk '$3 == "z"' | wc -l)" -eq 3 ] || fail 'the changed setting is not in force'
health=$(on 1 thalweg cluster health)
[[ $health != *strangers* ]] || fail 'strangers can still join'
nodes_secret=$(on 1 cat /etc/thalweg/nodes.secret)
[ "${#nodes_secret}" -eq 64 ] || fail 'there is no secret'
for host in 1 2 3; do
  [ "$(on "$host" stat --format='%a %U %G' /etc/thalweg/nodes.secret)" = '640 root thalweg' ] || fail "others can read the secret on host $host"
  [ "$(on "$host" cat /etc/thalweg/nodes.secret)" = "$nodes_secret" ] || fail "host $host has another secret"
  [ "$(on "$host" ls /opt/thalweg)" = "$(sha256sum "$second" | cut --characters=1-16)" ] || fail "host $host has another release"
  [[ $(on "$host" dpkg-query --show thalweg) == *-2 ]] || fail "host $host has another package"
  [ "$(on "$host" sh -c 'readlink /proc/$(pidof thalwegd)/exe')" = /usr/bin/thalwegd ] || fail "host $host does not run the package's broker"
done
kill -TERM "$verify"
wait "$verify" || { tail -40 "$work/verify.log"; fail 'records were lost, or worse'; }
tail -15 "$work/verify.log"
pass

step 'mistakes that only a broker notices'
began=$(now)
refused setting 'thalweg.cores' site.yml --extra-vars '{"thalweg_properties": {"thalweg.cores": 0}}'
refused ambiguous 'must name the listener' site.yml --limit broker-1 --extra-vars thalweg_registry_security_listener=
stopped_since "$began"
refused mistake 'cannot listen on 10.20.0.99:9094' site.yml --extra-vars 'thalweg_rpc_address=10.20.0.99 thalweg_expose_metrics=false'
stopped_since "$began" 1
refused not-whole 'under-replicated' rolling-restart.yml --limit broker-2 --extra-vars thalweg_whole_timeout=4
stopped_since "$began" 1
play repaired site.yml --limit broker-1
on 3 thalweg cluster health
stopped_since "$began" 1
pass

step 'a fourth host comes and goes'
echo 'thalweg: {hosts: {broker-4: {ansible_host: 10.20.0.14, thalweg_node_id: 4, thalweg_rack: d, thalweg_expose_metrics: false}}}' > "$work/further.yml"
refused too-few 'too few for the 3 replicas' remove-host.yml --extra-vars leaving=broker-1
began=$(now)
play added site.yml --inventory "$work/further.yml"
all_up 4
play removed remove-host.yml --inventory "$work/further.yml" --extra-vars leaving=broker-4
play removed-again remove-host.yml --inventory "$work/further.yml" --extra-vars leaving=broker-4
all_up 3
# These two still had the other release and the other rack; host 1 was repaired.
stopped_since "$began" 2 3
pass

step 'a host dies, and another one takes its place'
on 4 find /var/lib/thalweg -mindepth 1 -delete
sed -i 's/thalweg_node_id: 4/thalweg_node_id: 5/' "$work/further.yml"
kill_host 2
# All brokers need not be up for one that does not run.
play replacement site.yml --inventory "$work/further.yml" --limit broker-4
play buried remove-host.yml --inventory "$work/further.yml" --extra-vars leaving=broker-2
all_up 3
[ "$(on 1 thalweg node voter 5)" = 'node 5 is a voter; the voters are 1,3,5' ] || fail 'nobody votes in place of the host that died'
[ "$(on 1 thalweg consume orders --until-end | sort | xargs)" = 'one three two' ] || fail 'the records are not there'
changes_nothing survivors site.yml --inventory "$work/further.yml" --limit 'all:!broker-2'
pass

step 'a node of a running cluster is encrypted, and unlocked at its start'
on 3 sh -c "echo $secret-$secret > /root/drive-key"
encrypt=(site.yml --inventory "$work/further.yml" --limit broker-3 --extra-vars thalweg_encryption=fscrypt)
refused keyless 'Set either thalweg_encryption_key_file' "${encrypt[@]}"
refused not-empty 'is not encrypted, and not empty' "${encrypt[@]}" --extra-vars thalweg_encryption_key_file=/root/drive-key
on 1 thalweg produce orders a-record-that-nobody-may-read
on 3 systemctl stop thalweg
encrypt+=(--extra-vars '{"thalweg_data_dirs": ["/srv/vault/data"], "thalweg_encryption_key_command": "cat /root/drive-key"}')
play encrypted "${encrypt[@]}"
await_health
changes_nothing encrypted-again "${encrypt[@]}"
[[ $(on 3 thalweg host check) == *'encrypted by fscrypt'* ]] || fail 'host 3 is not encrypted'
on 3 systemctl stop thalweg
on 3 grep --quiet --recursive a-record-that-nobody-may-read /srv/vault/data || fail 'host 3 has not rebuilt its replicas'
for _ in {1..20}; do on 3 fscrypt lock --quiet /srv/vault/data && break; sleep 0.5; done
sync --file-system "$work/host-3/vault"
! grep --quiet --null-data --fixed-strings a-record-that-nobody-may-read "$work/vault.image" || fail 'the raw device shows a record'
on 3 mv /root/drive-key /root/away
! on 3 systemctl start thalweg 2> /dev/null || fail 'the broker starts without its key'
on 3 mv /root/away /root/drive-key
on 3 systemctl start thalweg
await_health
pass

step 'a broker without a majority does not hold up its host'
for host in 3 4; do on "$host" systemctl stop thalweg; done
on 1 timeout 60 systemctl restart thalweg || fail 'the start waits for other hosts'
on 1 systemctl reload thalweg
on 1 test -e /run/thalweg/starting || fail 'the role would take this broker for one that serves'
pass

! grep --files-with-matches --fixed-strings --regexp="$secret" --regexp="$nodes_secret" "$work"/*.log \
  || fail 'a password or the secret is in what Ansible says'

summary
