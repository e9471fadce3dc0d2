{{- /*
Refuses what is older than 0.4.0, before any pod changes. Helm renders a folder's templates in reverse order of their
names, so these messages come before the errors of a missing value.
*/ -}}
{{- $name := include "thalweg.name" . }}
{{- $steps := "upgrade with the chart and the image 0.4.0 first, and wait until the Job `roll` has finished" }}

{{- with lookup "v1" "ConfigMap" .Release.Namespace $name }}
{{- if not (hasKey .metadata.annotations "thalweg/seccomp-profile") }}
{{- fail (print "this release has the chart 0.3.0, whose nodes form no cluster with these: " $steps) }}
{{- end }}
{{- end }}

{{- range dig "spec" "template" "spec" "containers" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
{{- if and (eq .name "thalweg") (regexMatch ":v?0[.]3[.][^/]*$" .image) }}
{{- fail (print "this release runs " .image ", whose nodes form no cluster with these: " $steps) }}
{{- end }}
{{- end }}

{{- if regexMatch "^v?0[.]3[.]" (.Values.image.tag | default "") }}
{{- fail "this chart needs an image.tag of 0.4.0 or later" }}
{{- end }}

{{- /* --reuse-values keeps the defaults of the chart that has installed the release. */}}
{{- if not (and .Values.podUser .Values.proxy) }}
{{- fail "the values lack podUser or proxy: upgrade with --values or --reset-then-reuse-values, instead of --reuse-values" }}
{{- end }}
