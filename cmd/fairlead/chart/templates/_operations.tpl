{{/*
The query for the slots that a Deployment's operations need, given "root", its "key" and its
"options". docs/monitoring/keda-operations.yml explains it.
*/}}
{{- define "fairlead.operationsQuery" -}}
{{- $metric := .options.autoscaling.metric }}
{{- if not (regexMatch "^fairlead_(fleet_|operation_)?slots_wanted(_with_backlog)?$" $metric) }}
  {{- fail (printf "workers.%s has operations and a metric of its own: remove one of them" .key) }}
{{- end }}
{{- $variant := hasSuffix "_with_backlog" $metric | ternary "_with_backlog" "" }}
{{- /* The schema allows no other character that is special in a pattern or a string. */}}
{{- $pattern := join "|" .options.operations | replace "." "[.]" | replace "*" ".*" }}
{{- $all := include "fairlead.matcher" .root }}
{{- $own := printf `%s,operation=~"%s"` $all $pattern }}
{{- /* Pinned workers must not be deducted from their own demand. */}}
{{- $floats := true }}
{{- range .options.env }}
  {{- if eq .name "FAIRLEAD_WORKER_CELL" }}
    {{- $floats = false }}
    {{- with .value }}{{ $own = printf `%s,cell=%q` $own (toString .) }}{{ end }}
  {{- end }}
{{- end -}}
(clamp_min(
max_over_time(sum(max by (cell, operation) (
{{- if $floats }}
fairlead_operation_floating_slots_wanted{{ $variant }}{{ printf "{%s}" $own }} or
{{- end }}
fairlead_operation_slots_wanted{{ $variant }}{{ printf "{%s}" $own }}
))[2m:5s]),
scalar(avg_over_time(sum(max by (cell, operation) (
{{- if $floats }}
fairlead_operation_floating_jobs_running{{ printf "{%s}" $own }} or
{{- else }}
fairlead_operation_jobs_running{{ printf "{%s}" $own }} -
fairlead_operation_floating_jobs_running{{ printf "{%s}" $own }} or
{{- end }}
fairlead_operation_jobs_running{{ printf "{%s}" $own }}
))[2m:5s]))
) or vector(0)) and
count(count by (cell) (fairlead_operation_slots_wanted{{ printf "{%s}" $all }} offset 1m)) ==
count(count by (cell) (fairlead_slots{{ printf "{%s}" $all }} offset 1m))
{{- end }}
