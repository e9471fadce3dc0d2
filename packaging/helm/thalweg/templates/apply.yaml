{{- if .Values.apply }}
{{- $name := printf "%s-apply" (include "thalweg.name" .) }}
{{- /* A waiting Job may see another revision's ConfigMap. It then finds no file, and prunes nothing. */}}
{{- $dataFile := pick .Values "apply" "applyFiles" "applyPrune" "applyAccept" | toJson | sha256sum | trunc 12 | printf "apply-%s.yaml" }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "thalweg.labels" . | nindent 4 }}
  annotations:
    # Argo CD starts no sync for a change in a hook alone.
    thalweg/job: {{ pick .Values "applyPrune" "applyAccept" "applySecretMounts" "applyEnv" | toJson | sha256sum | quote }}
data:
  {{ $dataFile }}: {{ printf "%s\n" (toYaml .Values.apply) | toJson }}
  {{- range $file, $text := .Values.applyFiles }}
  {{ quote $file }}: {{ toJson $text }}
  {{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  labels: {{- include "thalweg.labels" . | nindent 4 }}
  annotations:
    # After a rollback, it would prune the topics of the later revisions.
    helm.sh/hook: post-install,post-upgrade
    # After the hook `roll`, which waits for the nodes.
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation
    argocd.argoproj.io/hook: PostSync
spec:
  # DNS may still have the address of a restarted pod.
  backoffLimit: 2
  # A pod waits for ever for a missing Secret.
  activeDeadlineSeconds: {{ int .Values.upgrade.patienceSeconds }}
  ttlSecondsAfterFinished: 86400
  template:
    metadata:
      labels:
        {{- include "thalweg.labels" . | nindent 8 }}
        app.kubernetes.io/component: hook
      annotations: {{- include "thalweg.clientAnnotations" . | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      {{- include "thalweg.clientPod" . | nindent 6 }}
      containers:
        - name: apply
          {{- include "thalweg.container" . | nindent 10 }}
          command:
            - thalweg
            - apply
            - /etc/thalweg/apply/{{ $dataFile }}
            - --timeout=30
            {{- if .Values.applyPrune }}
            - --prune
            {{- end }}
            {{- range .Values.applyAccept }}
            - --accept={{ . }}
            {{- end }}
          env:
            {{- include "thalweg.clientEnv" . | nindent 12 }}
            {{- with .Values.applyEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          resources: {{- include "thalweg.clientResources" . | nindent 12 }}
          volumeMounts:
            {{- include "thalweg.clientMounts" . | nindent 12 }}
            - {name: apply, mountPath: /etc/thalweg/apply}
            {{- range $index, $secret := .Values.applySecretMounts }}
            - {name: secret-{{ $index }}, mountPath: /etc/thalweg/secrets/{{ $secret }}}
            {{- end }}
      volumes:
        {{- include "thalweg.clientVolumes" . | nindent 8 }}
        - name: apply
          configMap: {name: {{ $name }}}
        {{- range $index, $secret := .Values.applySecretMounts }}
        - name: secret-{{ $index }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
{{- end }}
