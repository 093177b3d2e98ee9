apiVersion: v1
kind: Service
metadata:
  name: agents
  {{- include "fairlead.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  # An agent is ready once its log has a leader, so agents have to find each other before that.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: fairlead}
  ports:
    - {name: metrics, port: 7703}
---
apiVersion: v1
kind: Service
metadata:
  name: gateway
  {{- include "fairlead.metadata" . | nindent 2 }}
  {{- with .Values.gateway.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.gateway.service.type }}
  selector: {{- include "fairlead.apiSelector" . | nindent 4 }}
  ports:
    - {name: https, port: 7700, appProtocol: https}
{{- if eq .Values.mode "cluster" }}
---
apiVersion: v1
kind: Service
metadata:
  name: control
  {{- include "fairlead.metadata" . | nindent 2 }}
spec:
  selector: {{- include "fairlead.selector" "control" | nindent 4 }}
  ports:
    - {name: https, port: 7700, appProtocol: https}
{{- end }}
