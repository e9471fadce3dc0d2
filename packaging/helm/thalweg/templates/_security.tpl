{{/*
The seccomp profile and the user of the pods. `auto` chooses at the installation, and an upgrade keeps that choice.
The release's ConfigMap records both.
*/}}

{{/* The broker's Localhost profile, or nothing for the runtime's default. */}}
{{- define "thalweg.seccompProfile" -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "thalweg.name" .) -}}
{{- $defaultInstaller := dict "enabled" true "namespace" "kube-system" "kubeletDir" "/var/lib/kubelet" -}}
{{- $valuesExpectProfile := not (deepEqual .Values.seccomp.installer $defaultInstaller) -}}
{{- if ne .Values.seccomp.profile "auto" -}}
  {{- .Values.seccomp.profile | default "" -}}
{{- else if $installed -}}
  {{- dig "metadata" "annotations" "thalweg/seccomp-profile" "" $installed -}}
{{- else if $valuesExpectProfile -}}
  thalweg/io-uring.json
{{- end -}}
{{- end }}

{{/* `image` or `assigned`. */}}
{{- define "thalweg.podUser" -}}
{{- $wanted := .Values.podUser -}}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace (include "thalweg.name" .) -}}
{{- if ne $wanted "auto" -}}
  {{- $wanted -}}
{{- else if $installed -}}
  {{- dig "metadata" "annotations" "thalweg/pod-user" "" $installed -}}
{{- else -}}
  {{- .Capabilities.APIVersions.Has "security.openshift.io/v1" | ternary "assigned" "image" -}}
{{- end -}}
{{- end }}

{{- define "thalweg.podSecurityContext" -}}
runAsNonRoot: true
{{- if eq (include "thalweg.podUser" .) "image" }}
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
{{- end }}
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}
