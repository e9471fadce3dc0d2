#!/usr/bin/env bash
# Lints and renders the Helm chart, without a cluster.
set -euo pipefail
# shellcheck source=packaging/tests/kubernetes/lib.sh
. "$(dirname "$0")/lib.sh"
suite=chart
cd "$here/../../.."
keep_helm
shellcheck --external-sources "$here"/*.sh "$here"/steps/*.sh

# Helm reports each symbolic link in a chart.
render() { helm template thalweg "$chart" --set image.repository=thalweg "$@" 2>&1 | grep --invert-match 'symbolic link'; }
full() { render --values "$here/values.yaml" --set monitoring.serviceMonitor=true,monitoring.rules=true "$@"; }

says ' 0 chart.s. failed' helm lint --strict "$chart" --set image.repository=thalweg
says ' 0 chart.s. failed' helm lint --strict "$chart" --values "$here/values.yaml" --set monitoring.serviceMonitor=true,monitoring.rules=true
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml)
says "^version: $version\$" helm show chart "$chart"
says "image: \"thalweg:$version\"" render

says '^ *log.segment.bytes=16777216$' full
says '^ *a=x\\\\y\\nz$' render --set-json 'settings.a="x\\y\nz"'
says '^ *min.insync.replicas=3$' render --set-json 'settings={"min.insync.replicas":3}'
says 'thalweg.rpc.secret.file=/etc/thalweg/nodes/secret$' render --set tls.enabled=false
says 'EXTERNAL://..POD_NAME..kafka.test:9093$' full --set external.type=LoadBalancer
says 'hostname: thalweg-2.kafka.test$' full --set "external.annotations.hostname=\${POD_NAME}.kafka.test"
says 'nodePort: 31092$' full
says 'replacement: thalweg.default' full
equal 'objects of a bare release' 'ConfigMap Job Pod PodDisruptionBudget Role RoleBinding Service ServiceAccount StatefulSet' \
  "$(render --set tls.existingSecret=a,auth.existingSecret=b,nodeSecret.existingSecret=c,rackLabel= \
    | sed -n 's/^kind: //p' | LC_ALL=C sort --unique | xargs)"

# Without TLS, Helm generates no keys, which takes most of its time.
quick() { render --set tls.enabled=false "$@"; }
# words PATTERN OPTION…: the different matches in the manifests.
words() { quick "${@:2}" | grep --only-matching --extended-regexp -- "$1" | LC_ALL=C sort --unique | xargs; }

while read -r values expected; do
  equal "seccomp with $values" "$expected" "$(words 'RuntimeDefault|Localhost|DaemonSet' --set "$values")"
done << 'END'
replicas=3 RuntimeDefault
seccomp.profile=,seccomp.installer.enabled=false RuntimeDefault
seccomp.profile=thalweg/io-uring.json DaemonSet Localhost RuntimeDefault
seccomp.installer.enabled=false Localhost RuntimeDefault
seccomp.installer.kubeletDir=/kubelet DaemonSet Localhost RuntimeDefault
END

http_proxy_lines() { words 'thalweg[.]proxy[.].*|[A-Za-z]+: 8082' "$@"; }
equal 'the HTTP proxy' 'containerPort: 8082 port: 8082 thalweg.proxy.listener=0.0.0.0:8082' "$(http_proxy_lines --set proxy.enabled=true)"
equal 'the HTTP proxy by default' '' "$(http_proxy_lines)"
table_lines() { words 'thalweg[.]tables[.]listener.*|[A-Za-z]+: 8181' "$@"; }
equal 'the catalog' 'containerPort: 8181 port: 8181 thalweg.tables.listener=0.0.0.0:8181' "$(table_lines --set tables.url=s3://lake/a)"
equal 'the catalog by default' '' "$(table_lines)"

ids() { words '\b(runAs[A-Za-z]+|fsGroup)\b' --values "$here/apply.yaml" "$@"; }
equal 'ids on OpenShift' runAsNonRoot "$(ids --api-versions security.openshift.io/v1)"
equal 'ids elsewhere' 'fsGroup runAsGroup runAsNonRoot runAsUser' "$(ids)"

argo_order() { quick --values "$here/apply.yaml" --show-only "templates/$1" | sed -n -E 's,.*argoproj.io/(hook|sync-wave): ,,p' | xargs; }
equal 'phases and waves of roll and shrink' 'Sync 2 Sync 1' "$(argo_order hooks.yaml)"
equal 'waves of the StatefulSet and its budget' '2 2' "$(argo_order statefulset.yaml)"
equal 'the phase of apply' PostSync "$(argo_order apply.yaml)"
own_secrets=(--values "$here/apply.yaml" --set 'tls.existingSecret=a,auth.existingSecret=b,nodeSecret.existingSecret=c')
equal 'a second rendering' "$(render "${own_secrets[@]}")" "$(render "${own_secrets[@]}")"

# keys FILE PATH…: the sorted keys of an object in a JSON file.
keys() { python3 -c 'import functools, json, sys; print(sorted(functools.reduce(dict.get, sys.argv[1:], json.load(sys.stdin))))' "${@:2}" < "$1"; }
equal 'the sections of apply' "$(keys docs/cli/apply.schema.json properties)" "$(keys "$chart/values.schema.json" properties apply properties)"
says 'retention.ms: 1209600000' quick --values "$here/apply.yaml"
equal 'options of apply' '--timeout' "$(words '--prune|--timeout' --values "$here/apply.yaml")"
says '- --prune$' quick --values "$here/apply.yaml" --set applyPrune=true
says '- --accept=expired-records$' quick --values "$here/apply.yaml" --set 'applyAccept={expired-records}'
says 'EXTERNAL://..POD_NAME..kafka.test:443$' full --set-json external.advertisedPort=443
says 'thalweg.load.balancer.listeners=EXTERNAL$' full --set 'settings.thalweg\.load\.balancer\.addresses=10.0.0.0/8'

pruning() { quick --set applyPrune=true --values - <<< "apply: $1"; }
for name in 2024_01 no 1.10; do
  refuses 'quote the name' pruning "{topics: {$name: {}}}"
done
says '- --prune$' pruning '{topics: {"2024_01": {}, "007": {}}, keep: {topics: ["007"]}}'
refuses 'registry.enabled' pruning '{schemas: {}}'

data_file() { words 'apply-[0-9a-f]+[.]yaml' --values "$here/apply.yaml" "$@"; }
says '^apply-[^ ]+$' data_file
[ "$(data_file)" != "$(data_file --set applyPrune=true)" ] || fail 'a Job that prunes can read the data of another revision'
says 'Prune=false' quick --show-only templates/guards.yaml

# These values may be empty.
says 'kind: StatefulSet' quick --set image.tag=null,settings=null,external.enabled=true,external.domain=kafka.test
says 'runAsUser: 65532' full \
  --set external.advertisedPort=null,apply=null,applyPrune=null,applySecretMounts=null,applyEnv=null,applyFiles=null

# A changed pod template would restart all nodes.
template() { full --show-only templates/statefulset.yaml "$@" | grep --invert-match '^  replicas:'; }
equal 'the pod template after scaling' "$(template)" "$(template --set replicas=7)"
equal 'the pod template with data to apply' "$(template)" "$(template --values "$here/apply.yaml")"
[ "$(template)" != "$(template --set settings.a=b)" ] || fail 'a changed setting restarts no pod'

rules() { sed -n -E 's/^[ -]*(alert|record): //p' | sort; }
equal 'the rules' "$(cat monitoring/prometheus/{alerts,recording}.yml | rules)" "$(full | rules)"
for file in alerts.yml recording.yml; do
  cmp "monitoring/prometheus/$file" "$chart/files/$file" || fail "$chart/files/$file must be a link into monitoring/prometheus"
done
equal 'io_uring in the profile' 'io_uring_setup io_uring_enter io_uring_register' \
  "$(python3 -m json.tool "$chart/files/seccomp.json" | grep --only-matching 'io_uring_[a-z]*' | xargs)"

while read -r reason values; do
  refuses "$reason" render --set "$values"
done << 'END'
repository image.repository=
replicas replicas=2
replicas replicas=0
replica replica=5
memory resources.limits.memory=4GB
memory resources.limits.memory=null
antiAffinity antiAffinity=none
profile seccomp.profile=../up.json
mechanisms auth.mechanisms={SCRAM}
superUsers auth.superUsers={alice}
listeners settings.listeners=PLAINTEXT://:1
thalweg.proxy.listener settings.thalweg\.proxy\.listener=0.0.0.0:1
thalweg.rpc.secret.file settings.thalweg\.rpc\.secret\.file=
settings settings.nested.key=1
external.domain external.enabled=true
only.a.LoadBalancer external.type=NodePort,external.sourceRanges={10.0.0.0/8}
needs.a.login console.enabled=true,auth.enabled=false
needs.tls console.enabled=true,tls.enabled=false
remote.url remote.endpoint=https://store.test
tls.principal tls.principal=User:CN=other
podUser podUser=root
reset-then-reuse-values podUser=null
reset-then-reuse-values proxy=null
0.4.0.or.later image.tag=0.3.0
advertisedPort external.advertisedPort=65536
topic apply.topic.orders.partitions=1
password apply.users.alice.password=inline
in.applyEnv apply.users.alice.password.env=ALICE
in.applySecretMounts apply.users.alice.password.file=/run/secrets/alice
registry.enabled apply.schemas.a-value.compatibility=none
keep.topics.*string apply.keep.topics={7}
rules.0.topics.*string apply.rules[0].topics={false}
no.PROXY.header settings.thalweg\.load\.balancer\.addresses=10.0.0.0/8
END
summary
