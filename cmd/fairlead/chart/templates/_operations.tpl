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
{{- $own := printf `%s,operation=~"%s"` $all $pattern -}}
(clamp_min(
max_over_time(sum(max by (cell, operation) (
fairlead_operation_slots_wanted{{ $variant }}{{ printf "{%s}" $own }}
))[2m:5s]),
scalar(avg_over_time(sum(max by (cell, operation) (
fairlead_operation_jobs_running{{ printf "{%s}" $own }}
))[2m:5s]))
) or vector(0)) and
count(count by (cell) (fairlead_operation_slots_wanted{{ printf "{%s}" $all }} offset 1m)) ==
count(count by (cell) (fairlead_slots{{ printf "{%s}" $all }} offset 1m))
{{- end }}
