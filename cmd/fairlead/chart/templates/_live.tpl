{{/*
The templates that read the objects in the cluster. Under "helm template", and so under Argo CD,
lookup finds nothing, and they behave as in an empty namespace.
*/}}

{{/*
The name for the bootstrap job, given "root" and its "base" name. An uninstallation after a failed
upgrade leaves a finished job behind. Helm would adopt it, and nothing would form the new cluster.
Every uninstallation deletes the Service "agents", so a job that is older is such a leftover.
*/}}
{{- define "fairlead.jobName" -}}
{{- $namespace := .root.Release.Namespace }}
{{- $installed := lookup "v1" "Service" $namespace "agents" | dig "metadata" "creationTimestamp" "" }}
{{- $name := "" }}
{{- range $i := until 20 }}
  {{- if not $name }}
    {{- $candidate := eq $i 0 | ternary $.base (printf "%s-%d" $.base $i) }}
    {{- $job := lookup "batch/v1" "Job" $namespace $candidate }}
    {{- if or (not $job) (and $installed (ge $job.metadata.creationTimestamp $installed)) }}
      {{- $name = $candidate }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $delete := printf "kubectl --namespace=%s delete job -l app.kubernetes.io/component=bootstrap" $namespace }}
{{- required (printf "earlier installations have left 20 jobs behind: run %s" $delete) $name }}
{{- end }}

{{/*
The name of the rollout guard. The guard outlives its release, and Helm does not let a release of
another name take it over. That release gets a second guard, which has the same effect.
*/}}
{{- define "fairlead.guardName" -}}
{{- $base := printf "fairlead-rollout-%s" .Release.Namespace }}
{{- $name := $base }}
{{- range list "ValidatingAdmissionPolicy" "ValidatingAdmissionPolicyBinding" }}
  {{- $live := lookup "admissionregistration.k8s.io/v1" . "" $base }}
  {{- if ne (dig "metadata" "annotations" "meta.helm.sh/release-name" $.Release.Name $live) $.Release.Name }}
    {{- $name = printf "%s.%s" $base $.Release.Name }}
  {{- end }}
{{- end }}
{{- $name }}
{{- end }}

{{/* A size in bytes. The API server rewrites sizes, such as 1.5Gi to 1536Mi. */}}
{{- define "fairlead.bytes" -}}
{{- $units := dict "" 1 "m" 0.001 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 }}
{{- range $i, $unit := list "Ki" "Mi" "Gi" "Ti" "Pi" }}
  {{- $_ := set $units $unit (index (list 0x1p10 0x1p20 0x1p30 0x1p40 0x1p50) $i) }}
{{- end }}
{{- $unit := regexFind "[A-Za-z]*$" . }}
{{- mulf (trimSuffix $unit .) (get $units $unit) | ceil | int64 }}
{{- end }}

{{/*
Rejects a change to the disks of the "live" StatefulSet, given its wanted "storage". Kubernetes
would reject it too, but only after Helm has updated other objects.
*/}}
{{- define "fairlead.checkStorage" -}}
{{- $name := .live.metadata.name }}
{{- $claim := (first .live.spec.volumeClaimTemplates).spec }}
{{- $class := $claim.storageClassName | default "" }}
{{- if ne $class (.storage.className | default "") }}
  {{- fail (printf "the storage class of %s cannot change: set its storage.className to %q" $name $class) }}
{{- end }}

{{- $size := $claim.resources.requests.storage }}
{{- $current := include "fairlead.bytes" $size | int64 }}
{{- $wanted := include "fairlead.bytes" .storage.size | int64 }}
{{- if lt $wanted $current }}
  {{- fail (printf "the disks of %s cannot shrink: set its storage.size to %s" $name $size) }}
{{- else if gt $wanted $current }}
  {{- $kubectl := printf "kubectl --namespace=%s" .live.metadata.namespace }}
  {{- $claims := printf "$(%s get pvc -o name -l app.kubernetes.io/component=%s)" $kubectl $name }}
  {{- $patch := dict "spec" (dict "resources" (dict "requests" (dict "storage" .storage.size))) }}
  {{- $grow := printf "%s patch %s -p '%s'" $kubectl $claims (toJson $patch) }}
  {{- $release := printf "%s delete statefulset %s --cascade=orphan" $kubectl $name }}
  {{- fail (printf "Helm cannot grow the disks of %s from %s: run this command, and then upgrade again: %s && %s" $name $size $grow $release) }}
{{- end }}
{{- end }}

{{/*
An agent's resources as JSON, given "root", "options" and the "live" StatefulSet. GKE Autopilot
rejects a pod with anti-affinity that requests under 500m of CPU. Other GKE clusters may serve the
same API group, so a StatefulSet that was accepted with the default request keeps it.
*/}}
{{- define "fairlead.resources" -}}
{{- $resources := deepCopy .options.resources }}
{{- $accepted := "" }}
{{- with .live }}
  {{- $accepted = first .spec.template.spec.containers | dig "resources" "requests" "cpu" "" }}
{{- end }}

{{- $apis := .root.Capabilities.APIVersions }}
{{- $gke := or ($apis.Has "auto.gke.io/v1") ($apis.Has "auto.gke.io/v1alpha1") }}
{{- $request := ($resources.requests | default dict).cpu | toString }}
{{- $limit := ($resources.limits | default dict).cpu }}
{{- $default := and (eq $request "250m") (not $limit) }}
{{- if and $gke (eq .options.role "control" "cell") $default (ne $accepted "250m") }}
  {{- $_ := set $resources.requests "cpu" "500m" }}
{{- end }}
{{- toJson $resources }}
{{- end }}

{{/*
The name of the workers' default Secret. A node can read all of each Secret that its pods use, so
it is not the agents' Secret. A missing one is reported before an upgrade changes anything.
*/}}
{{- define "fairlead.workerSecret" -}}
{{- $namespace := .Release.Namespace }}
{{- $name := printf "%s-workers" .Values.secret }}
{{- $live := lookup "v1" "Secret" $namespace $name }}
{{- if and (not $live) (lookup "v1" "Secret" $namespace .Values.secret) }}
  {{- $kubectl := printf "kubectl --namespace=%s" $namespace }}
  {{- $copy := printf `{apiVersion, kind, metadata: {name: %q}, data: (.data | {"ca.crt", "worker.key"})}` $name }}
  {{- $create := printf "%s get secret %s -o json | jq '%s' | %s create -f -" $kubectl .Values.secret $copy $kubectl }}
  {{- fail (printf "the workers need the Secret %s, with only ca.crt and worker.key: run this command, and then try again: %s" $name $create) }}
{{- end }}
{{- range list "ca.key" "admin.key" "gossip.keys" }}
  {{- if hasKey ($live.data | default dict) . }}
    {{- fail (printf "the Secret %s has %s, which every worker's node could read: keep only ca.crt and worker.key in it" $name .) }}
  {{- end }}
{{- end }}
{{- $name }}
{{- end }}
