# Scales the workers that run the operations "report" and "export.*" with --slots 4. It needs
# prometheus-adapter with the rule in hpa-adapter.yml. An autoscaler's selector cannot express a
# prefix, so Prometheus records the query that keda-operations.yml explains. Without the Prometheus
# Operator, put the groups into a rule file.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: workers-reports
spec:
  groups:
    - name: workers-reports
      interval: 15s
      rules:
        - record: fairlead:workers_slots_wanted
          labels: {namespace: fairlead, deployment: workers-reports}
          expr: >-
            (clamp_min(
            max_over_time(sum(max by (cell, operation) (
            fairlead_operation_floating_slots_wanted{namespace=~"fairlead|",operation=~"report|export[.].*"} or
            fairlead_operation_slots_wanted{namespace=~"fairlead|",operation=~"report|export[.].*"}
            ))[2m:5s]),
            scalar(avg_over_time(sum(max by (cell, operation) (
            fairlead_operation_floating_jobs_running{namespace=~"fairlead|",operation=~"report|export[.].*"} or
            fairlead_operation_jobs_running{namespace=~"fairlead|",operation=~"report|export[.].*"}
            ))[2m:5s]))
            ) or vector(0)) and
            count(count by (cell) (fairlead_operation_slots_wanted{namespace=~"fairlead|"} offset 1m)) ==
            count(count by (cell) (fairlead_slots{namespace=~"fairlead|"} offset 1m))
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: workers-reports
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: workers-reports}
  minReplicas: 1
  maxReplicas: 50
  metrics:
    - type: External
      external:
        metric:
          name: fairlead:workers_slots_wanted
          selector: {matchLabels: {deployment: workers-reports}}
        # The slots of one worker.
        target: {type: AverageValue, averageValue: "4"}
