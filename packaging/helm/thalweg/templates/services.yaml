{{- $name := include "thalweg.name" . }}
# The pods' names. A node needs its peers in order to become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "thalweg.brokerLabels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "thalweg.brokerLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    - {name: nodes, port: 9094}
    - {name: admin, port: 9644}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "thalweg.labels" . | nindent 4 }}
spec:
  selector: {{- include "thalweg.brokerLabels" . | nindent 4 }}
  ports:
    - {name: kafka, port: 9092}
    {{- if .Values.console.enabled }}
    - {name: console, port: 8080}
    {{- end }}
    {{- if .Values.registry.enabled }}
    - {name: registry, port: 8081}
    {{- end }}
    {{- if .Values.proxy.enabled }}
    - {name: proxy, port: 8082}
    {{- end }}
    {{- if (.Values.tables).url }}
    - {name: tables, port: 8181}
    {{- end }}
{{- $external := .Values.external }}
{{- /* A leaving node serves its clients until the hook `shrink` has emptied it. */}}
{{- $annotations := merge (dict) ($external.annotations | default dict) (dict "argocd.argoproj.io/sync-options" "PruneLast=true") }}
{{- range $id := until ($external.enabled | ternary (int .Values.replicas) 0) }}
{{- $pod := printf "%s-%d" $name $id }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-external
  labels: {{- include "thalweg.labels" $ | nindent 4 }}
  annotations: {{- toYaml $annotations | replace "${POD_NAME}" $pod | nindent 4 }}
spec:
  type: {{ $external.type }}
  {{- if ne $external.type "ClusterIP" }}
  externalTrafficPolicy: {{ $external.trafficPolicy }}
  {{- end }}
  # A node that catches up on one partition may lead another.
  publishNotReadyAddresses: true
  {{- with $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: external
      port: 9093
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ add $external.firstNodePort $id }}
      {{- end }}
{{- end }}
