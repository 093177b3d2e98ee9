# Scales the workers of cell-a, which run with --slots 8. It needs prometheus-adapter with the rule
# in hpa-adapter.yml.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: workers-cell-a
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: workers-cell-a}
  minReplicas: 1
  maxReplicas: 50
  metrics:
    - type: External
      external:
        metric:
          name: fairlead_slots_wanted
          selector:
            matchLabels: {cell: cell-a}
        # The slots of one worker.
        target: {type: AverageValue, averageValue: "8"}
