{{/* The pod template of a Deployment, given "root", "options", its "name" and its "labels". */}}
{{- define "fairlead.workerPod" -}}
{{- $pod := . }}
{{- $name := .name }}
{{- $worker := .options }}
{{- $labels := .labels }}
{{- $secret := $worker.secret }}
{{- if not $secret }}
  {{- $secret = include "fairlead.workerSecret" .root }}
{{- end -}}
metadata:
  labels: {{ merge dict $labels ($worker.podLabels | default dict) | toJson }}
  {{- with $worker.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "fairlead.pod" $pod | nindent 2 }}
  terminationGracePeriodSeconds: {{ int $worker.terminationGracePeriodSeconds }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels: {{ toJson $labels }}
  containers:
    - name: worker
      {{- include "fairlead.container" $pod | nindent 6 }}
      {{- with $worker.command }}
      command: {{ toJson . }}
      {{- end }}
      {{- if $worker.args }}
      args: {{ toJson $worker.args }}
      {{- else if not (or $worker.image $worker.command) }}
      args: [worker, --operation=echo, --echo]
      {{- end }}
      env:
        {{- $defaults := dict "root" .root "secret" $secret "slots" $worker.slots }}
        {{- $overridden := dict }}
        {{- range $worker.env }}
          {{- $_ := set $overridden .name true }}
        {{- end }}
        {{- range include "fairlead.workerEnv" $defaults | fromYamlArray }}
        {{- if not (hasKey $overridden .name) }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- range $worker.env }}
        - {{ toJson . }}
        {{- end }}
      {{- with $worker.envFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      # The application has five minutes to load.
      startupProbe: {tcpSocket: {port: 7710}, periodSeconds: 2, failureThreshold: 150}
      # This restarts a worker that cannot start jobs. A server outage does not fail it.
      livenessProbe:
        httpGet: {scheme: HTTP, port: 7710, path: /-/health}
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {scheme: HTTP, port: 7710, path: /-/ready}
        timeoutSeconds: 5
        periodSeconds: 5
      resources: {{ toJson $worker.resources }}
      volumeMounts:
        - {name: authority, mountPath: /authority, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- range $worker.volumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    - name: authority
      secret: {secretName: {{ quote $secret }}, items: [{key: ca.crt, path: ca.crt}]}
    - {name: tmp, emptyDir: {}}
    {{- range $worker.volumes }}
    {{- if eq .name "authority" "tmp" }}
      {{- fail (printf "%s already has a volume named %s: rename yours" $name .name) }}
    {{- end }}
    - {{ toJson . }}
    {{- end }}
{{- end }}

{{- /* A worker's own variables replace these, because server-side apply rejects a repeated name. */}}
{{- define "fairlead.workerEnv" -}}
- {name: FAIRLEAD_ADDR, value: "https://gateway.{{ .root.Release.Namespace }}.svc:7700"}
- {name: FAIRLEAD_CA_FILE, value: /authority/ca.crt}
- {name: FAIRLEAD_TOKEN, valueFrom: {secretKeyRef: {name: {{ quote .secret }}, key: worker.key}}}
- {name: FAIRLEAD_WORKER_SLOTS, value: {{ int .slots | quote }}}
- {name: FAIRLEAD_WORKER_HEALTH_LISTEN, value: ":7710"}
{{- end }}
