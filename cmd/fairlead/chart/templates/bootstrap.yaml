{{- /* The pod of both jobs. It takes a dict of "root" and the "args" that differ. */}}
{{- define "fairlead.bootstrapPod" -}}
{{- $sets := include "fairlead.sets" .root | fromJson }}
{{- $pod := dict "root" .root "options" $sets.control }}
{{- $domain := printf "agents.%s.svc" .root.Release.Namespace }}
{{- $labels := dict "app.kubernetes.io/name" "fairlead-bootstrap" -}}
metadata:
  labels: {{ merge $labels ($sets.control.podLabels | default dict) | toJson }}
  {{- with $sets.control.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "fairlead.pod" $pod | nindent 2 }}
  # A failed pod stays, and its log says why it failed.
  restartPolicy: Never
  initContainers:
    # The job authenticates with a certificate, so the first admin key can be revoked.
    - name: certificate
      {{- include "fairlead.commandContainer" $pod | nindent 6 }}
      args: [tls, cert, bootstrap, --renew, --role=control, --lifetime=1h, --ca-dir=/secret,
        --dir=/tls/own]
  containers:
    - name: bootstrap
      {{- include "fairlead.commandContainer" $pod | nindent 6 }}
      args:
        - cluster
        - bootstrap
        - --wait
        - --tls-dir=/tls/own
        - --admin-key-file=/secret/admin.key
        - --worker-key-file=/secret/worker.key
        {{- toYaml .args | nindent 8 }}
        {{- range until (int $sets.control.replicas) }}
        - --voter=control-{{ add1 . }}=control-{{ add1 . }}.{{ $domain }}:7701
        {{- end }}
        {{- range $sets }}
        {{- if and .cell $.root.Values.bootstrap.createCells }}
        - --cell={{ .cell }}={{ .replicas }}{{ with .kind }}/{{ . }}{{ end }}
        {{- end }}
        {{- end }}
  volumes: {{- include "fairlead.keyVolumes" $pod | nindent 4 }}
{{- end }}

{{- if and (eq .Values.mode "cluster") .Values.bootstrap.enabled }}
{{- $first := printf "--control=control-1.agents.%s.svc:7700" .Release.Namespace }}
{{- $args := list $first "--wait-timeout=10m" }}
{{- $template := include "fairlead.bootstrapPod" (dict "root" . "args" $args) }}
---
# Forms the control plane, and gives each cell as many replicas as it has pods. It cannot be a hook,
# because no pod is ready before it has run. Jobs are immutable, so its name follows its contents.
apiVersion: batch/v1
kind: Job
metadata:
  name: bootstrap-{{ sha256sum $template | trunc 8 }}
  {{- include "fairlead.metadata" . | nindent 2 }}
    # This continues the labels above.
    app.kubernetes.io/component: bootstrap
spec:
  backoffLimit: 10
  template: {{- $template | nindent 4 }}

{{- $anyReady := printf "--control=control.%s.svc:7700" .Release.Namespace }}
{{- $args = list $anyReady "--wait-timeout=15s" "--dry-run" }}
{{- $template = include "fairlead.bootstrapPod" (dict "root" . "args" $args) }}
---
# Stops a change that would take replicas from a Raft group, before it touches any pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: preflight-{{ sha256sum $template | trunc 8 }}
  {{- include "fairlead.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Helm leaves a failed hook behind, including one whose image cannot be pulled.
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600
  template: {{- $template | nindent 4 }}
{{- end }}
