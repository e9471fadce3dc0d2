{{/* The templates of `thalweg kubernetes prepare`, which replaces each ${NAME}. */}}

{{- define "thalweg.serverDefaults" -}}
{{- $values := .Values -}}
{{- $protocol := include "thalweg.protocol" . -}}
{{- $listeners := $values.external.enabled | ternary (list "internal" "external") (list "internal") -}}
node.id: ${NODE_ID}
log.dirs: /var/lib/thalweg/data
{{- if $values.rackLabel }}
broker.rack: ${RACK}
{{- end }}
{{- if $values.external.enabled }}
{{- $servicePort := eq $values.external.type "NodePort" | ternary "${NODE_PORT}" "9093" }}
listeners: INTERNAL://0.0.0.0:9092,EXTERNAL://0.0.0.0:9093
advertised.listeners: INTERNAL://${POD_HOST}:9092,EXTERNAL://${POD_NAME}.{{ $values.external.domain }}:
  {{- $values.external.advertisedPort | default $servicePort }}
listener.security.protocol.map: INTERNAL:{{ $protocol }},EXTERNAL:{{ $protocol }}
{{- if hasKey ($values.settings | default dict) "thalweg.load.balancer.addresses" }}
{{- /* The hooks send no PROXY header, and may share a range of addresses with the load balancer. */}}
thalweg.load.balancer.listeners: EXTERNAL
{{- end }}
{{- else }}
listeners: INTERNAL://0.0.0.0:9092
advertised.listeners: INTERNAL://${POD_HOST}:9092
listener.security.protocol.map: INTERNAL:{{ $protocol }}
{{- end }}
thalweg.admin.listener: 0.0.0.0:9644
thalweg.rpc.listener: ${POD_HOST}:9094
thalweg.rpc.secret.file: /etc/thalweg/nodes/secret
controller.quorum.bootstrap.servers: {{ include "thalweg.founders" (list . 9094) }}
default.replication.factor: {{ min 3 $values.replicas }}
min.insync.replicas: {{ min 2 $values.replicas }}

{{- $superUsers := list }}
{{- if $values.tls.enabled }}
{{- $superUsers = append $superUsers $values.tls.principal }}
security.inter.broker.protocol: SSL
ssl.keystore.type: PEM
ssl.keystore.location: /etc/thalweg/tls/{{ $values.tls.keyStore }}
ssl.truststore.type: PEM
ssl.truststore.location: /etc/thalweg/tls/{{ $values.tls.trustStore }}
{{- end }}
{{- if $values.auth.enabled }}
{{- $superUsers = concat $superUsers (list "User:admin") $values.auth.superUsers }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
sasl.enabled.mechanisms: {{ append $values.auth.mechanisms "PLAIN" | uniq | join "," }}
{{- range $listeners }}
listener.name.{{ . }}.plain.sasl.jaas.config: org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="${ADMIN_PASSWORD}";
{{- end }}
{{- end }}
{{- with $superUsers }}
super.users: {{ join ";" . | quote }}
{{- end }}

{{- if $values.registry.enabled }}
thalweg.registry.listener: 0.0.0.0:8081
{{- end }}
{{- if $values.proxy.enabled }}
thalweg.proxy.listener: 0.0.0.0:8082
{{- end }}
{{- if $values.console.enabled }}
thalweg.console.listener: 0.0.0.0:8080
{{- with $values.console.url }}
thalweg.console.url: {{ quote . }}
{{- end }}
{{- end }}

{{- with ($values.tables).url }}
thalweg.tables.url: {{ quote . }}
thalweg.tables.listener: 0.0.0.0:8181
{{- end }}
{{- with $values.remote.endpoint }}
thalweg.remote.endpoint: {{ quote . }}
{{- end }}
{{- with $values.remote.region }}
thalweg.remote.region: {{ quote . }}
{{- end }}
{{- with $values.remote.credentialsSecret }}
thalweg.remote.credentials.file: /etc/thalweg/secrets/{{ . }}/credentials
{{- end }}
{{- with $values.remote.url }}
remote.log.storage.system.enable: true
thalweg.remote.url: {{ quote . }}
{{- with $values.remote.keySecret }}
thalweg.remote.key.file: /etc/thalweg/secrets/{{ . }}/keys
{{- end }}
{{- end }}
{{- end }}

{{- define "thalweg.serverProperties" -}}
{{- $settings := include "thalweg.serverDefaults" . | fromYaml -}}
{{- with $settings.Error }}{{ fail . }}{{ end -}}
{{- range $key, $value := .Values.settings }}{{ $_ := set $settings $key $value }}{{ end -}}
{{- range $key, $value := $settings -}}
{{- /* Helm reads numbers as floats, and would print a million as 1e+06. */ -}}
{{- $text := kindIs "string" $value | ternary $value (toJson $value) -}}
{{ $key }}={{ $text | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{ end -}}
{{- end }}

{{- define "thalweg.clientProperties" -}}
security.protocol={{ include "thalweg.protocol" . }}
{{- if .Values.tls.enabled }}
ssl.truststore.type=PEM
ssl.truststore.location=/etc/thalweg/tls/{{ .Values.tls.trustStore }}
{{- end }}
{{- if .Values.auth.enabled }}
sasl.mechanism=PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="${ADMIN_PASSWORD}";
{{- if and .Values.registry.enabled (not .Values.tls.enabled) }}
{{- /* Without TLS, `thalweg` does not send the SASL password to a registry. */}}
basic.auth.user.info=admin:${ADMIN_PASSWORD}
{{- end }}
{{- end }}
{{- end }}
