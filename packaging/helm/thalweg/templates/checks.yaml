{{- /* Rules between values, which the schema could not explain. */ -}}
{{- $values := .Values }}
{{- $settings := $values.settings | default dict }}
{{- if and $values.external.enabled (not $values.external.domain) }}
{{- fail "external.enabled needs external.domain: clients reach each pod as POD.DOMAIN" }}
{{- end }}
{{- if and $values.external.sourceRanges (ne $values.external.type "LoadBalancer") }}
{{- fail "external.sourceRanges restricts only a LoadBalancer" }}
{{- end }}
{{- if and (get $settings "thalweg.load.balancer.addresses") (not $values.external.enabled) (not (get $settings "thalweg.load.balancer.listeners")) }}
{{- fail "thalweg.load.balancer.addresses needs external.enabled or thalweg.load.balancer.listeners: the chart's Jobs send no PROXY header" }}
{{- end }}
{{- if $values.console.enabled }}
{{- if not (or $values.auth.enabled (hasKey $settings "thalweg.console.oidc.issuer") (hasKey $settings "ssl.client.auth")) }}
{{- fail "the console needs a login: set auth.enabled, an OpenID provider or ssl.client.auth" }}
{{- end }}
{{- if not (or $values.tls.enabled (hasPrefix "https://" $values.console.url)) }}
{{- fail "the console needs tls.enabled, or the https address of a proxy in console.url" }}
{{- end }}
{{- end }}
{{- if and (not $values.remote.url) (not ($values.tables).url) (or $values.remote.endpoint $values.remote.credentialsSecret $values.remote.keySecret) }}
{{- fail "the remote store needs remote.url" }}
{{- end }}
{{- if and $values.tls.enabled (not $values.tls.existingSecret) (ne $values.tls.principal "User:CN=thalweg-node") }}
{{- fail "tls.principal describes the certificate of tls.existingSecret" }}
{{- end }}

{{- $apply := $values.apply | default dict }}
{{- if and (hasKey $apply "schemas") (not $values.registry.enabled) }}
{{- fail "apply.schemas needs registry.enabled" }}
{{- end }}

{{- /* Helm turns the key 2024_01 into "202401", and pruning would delete the real topic. Only a list shows whether a name had quotes. */}}
{{- if $values.applyPrune }}
{{- range $section := list "topics" "groups" "users" "schemas" }}
{{- $kept := get ($apply.keep | default dict) $section | default list }}
{{- range $name, $_ := get $apply $section | default dict }}
{{- if and (regexMatch "^(true|false|-?[0-9]+([.][0-9]+)?(e[+-][0-9]+)?|-?[.]inf|[.]nan)$" $name) (not (has $name $kept)) }}
{{- fail (printf "YAML may have changed a name in apply.%s to %s: quote the name as the cluster has it, and also list it in apply.keep.%s" $section $name $section) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- $variables := list }}
{{- range $values.applyEnv }}
{{- $variables = append $variables .name }}
{{- end }}
{{- $directories := list }}
{{- range $values.applySecretMounts }}
{{- $directories = append $directories (print "/etc/thalweg/secrets/" .) }}
{{- end }}
{{- range $name, $user := $apply.users }}
{{- $password := $user.password | default dict }}
{{- if and $password.env (not (has $password.env $variables)) }}
{{- fail (printf "the password of %s needs the variable %s in applyEnv" $name $password.env) }}
{{- end }}
{{- if and $password.file (not (has (dir $password.file) $directories)) }}
{{- fail (printf "the password of %s must be /etc/thalweg/secrets/SECRET/ENTRY, with SECRET in applySecretMounts" $name) }}
{{- end }}
{{- end }}

{{- /* The founders and the replication factors of a single node do not fit a cluster. */ -}}
{{- with lookup "v1" "ConfigMap" .Release.Namespace (include "thalweg.name" .) }}
{{- if ne (dig "metadata" "annotations" "thalweg/founders" "" .) (min 3 $values.replicas | toString) }}
{{- fail "replicas cannot change between 1 and more: install another release, and move the topics with a link" }}
{{- end }}
{{- end }}
