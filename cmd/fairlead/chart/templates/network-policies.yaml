{{- if .Values.networkPolicy.enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: agents
  {{- include "fairlead.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: fairlead}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: fairlead}
      ports: [{port: 7700}, {port: 7701}, {port: 7702}, {port: 7702, protocol: UDP}]
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: fairlead-bootstrap}
      ports: [{port: 7700}]
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: {{ quote .Values.monitoring.namespace }}}
      ports: [{port: 7703}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: gateway
  {{- include "fairlead.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "fairlead.apiSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7700}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: workers
  {{- include "fairlead.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: fairlead-worker}
  # Workers ask for their jobs. Nothing connects to them.
  policyTypes: [Ingress]
{{- end }}
