{{- $name := include "thalweg.name" . }}
{{- $secrets := concat .Values.secretMounts (list .Values.remote.credentialsSecret .Values.remote.keySecret) | compact | uniq }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "thalweg.brokerLabels" . | nindent 4 }}
  annotations: {{- include "thalweg.wave" "roll" | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready without a majority, so the pods must start together.
  podManagementPolicy: Parallel
  # The hook `roll` restarts the pods. A rolling update would not wait for the pods that it has yet to update.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels: {{- include "thalweg.brokerLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "thalweg.brokerLabels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        kubectl.kubernetes.io/default-container: thalweg
        thalweg/settings: {{ include "thalweg.serverProperties" . | sha256sum | quote }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "thalweg.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      # Only the init container gets a token.
      automountServiceAccountToken: false
      securityContext: {{- include "thalweg.podSecurityContext" . | nindent 8 }}
      terminationGracePeriodSeconds: 60
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- $selector := dict "matchLabels" (include "thalweg.brokerLabels" . | fromYaml) }}
      {{- $sameHost := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $sameHost }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $sameHost }}}]
          {{- end }}
      {{- with .Values.rackLabel }}
      topologySpreadConstraints:
        - {topologyKey: {{ quote . }}, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {{ toJson $selector }}}
      {{- end }}
      initContainers:
        - name: prepare
          {{- include "thalweg.container" . | nindent 10 }}
          command:
            - thalweg
            - kubernetes
            - prepare
            - --out=/etc/thalweg/settings
            - --pod=$(POD_NAME)
            {{- with .Values.rackLabel }}
            - --host=$(HOST_NAME)
            - --rack-label={{ . }}
            {{- end }}
            {{- if and .Values.external.enabled (eq .Values.external.type "NodePort") }}
            - --first-port={{ .Values.external.firstNodePort }}
            {{- end }}
            - /etc/thalweg/templates/server.properties
            - /etc/thalweg/templates/client.properties
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_HOST, value: "$(POD_NAME).{{ include "thalweg.podDomain" . }}"}
            - {name: HOST_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- include "thalweg.passwordEnv" . | nindent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          # Other resources than the broker's would cost the pod its class Guaranteed.
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: templates, mountPath: /etc/thalweg/templates}
            - {name: settings, mountPath: /etc/thalweg/settings}
            {{- if .Values.rackLabel }}
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
            {{- end }}
      containers:
        - name: thalweg
          {{- include "thalweg.container" . | nindent 10 }}
            {{- with include "thalweg.seccompProfile" . }}
            seccompProfile: {type: Localhost, localhostProfile: {{ quote . }}}
            {{- end }}
          command: [thalwegd, /etc/thalweg/settings/server.properties]
          env:
            # For `kubectl exec POD -- thalweg`.
            {{- include "thalweg.clientEnv" . | nindent 12 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: nodes, containerPort: 9094}
            - {name: admin, containerPort: 9644}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9093}
            {{- end }}
            {{- if .Values.console.enabled }}
            - {name: console, containerPort: 8080}
            {{- end }}
            {{- if .Values.registry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- if .Values.proxy.enabled }}
            - {name: proxy, containerPort: 8082}
            {{- end }}
            {{- if (.Values.tables).url }}
            - {name: tables, containerPort: 8181}
            {{- end }}
          # A day: a restart helps neither a long recovery nor a node that waits for its peers.
          startupProbe:
            httpGet: {path: /ready, port: admin}
            periodSeconds: 2
            failureThreshold: 43200
          livenessProbe:
            httpGet: {path: /ready, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts a pod only after it has caught up.
          readinessProbe:
            httpGet: {path: /in-sync, port: admin}
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/thalweg}
            - {name: settings, mountPath: /etc/thalweg/settings, readOnly: true}
            - {name: nodes, mountPath: /etc/thalweg/nodes}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/thalweg/tls}
            {{- end }}
            {{- range $index, $secret := $secrets }}
            - {name: secret-{{ $index }}, mountPath: /etc/thalweg/secrets/{{ $secret }}}
            {{- end }}
      volumes:
        - name: templates
          configMap: {name: {{ $name }}}
        {{- include "thalweg.settingsVolume" . | nindent 8 }}
        - name: nodes
          secret: {secretName: {{ .Values.nodeSecret.existingSecret | default (printf "%s-nodes" $name) | quote }}, defaultMode: 0440}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {secretName: {{ include "thalweg.tlsSecret" . | quote }}, defaultMode: 0440}
        {{- end }}
        {{- range $index, $secret := $secrets }}
        - name: secret-{{ $index }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        {{- if .Values.rackLabel }}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size | quote }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "thalweg.labels" . | nindent 4 }}
  annotations: {{- include "thalweg.wave" "roll" | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "thalweg.brokerLabels" . | nindent 6 }}
