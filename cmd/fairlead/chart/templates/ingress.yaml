{{- define "fairlead.nginxAnnotations" -}}
# Gateways accept only TLS 1.3. ingress-nginx ignores the protocols unless it is given a CA.
nginx.ingress.kubernetes.io/backend-protocol: HTTPS
nginx.ingress.kubernetes.io/proxy-ssl-protocols: TLSv1.3
nginx.ingress.kubernetes.io/proxy-ssl-secret: {{ .Release.Namespace }}/{{ .Values.secret }}
nginx.ingress.kubernetes.io/proxy-ssl-name: gateway.{{ .Release.Namespace }}.svc
nginx.ingress.kubernetes.io/proxy-ssl-verify: "on"
# Workers poll for up to 60 seconds, which is also the default timeout.
nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
nginx.ingress.kubernetes.io/proxy-send-timeout: "120"
# Gateways enforce their own limits, and the console streams its updates.
nginx.ingress.kubernetes.io/proxy-body-size: "0"
nginx.ingress.kubernetes.io/proxy-buffering: "off"
nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
{{- end }}

{{- $ingress := .Values.ingress }}
{{- if $ingress.enabled }}
{{- $host := required "ingress.host is empty: give a name such as api.example.com" $ingress.host }}
{{- $annotations := include "fairlead.nginxAnnotations" . | fromYaml }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: gateway
  {{- include "fairlead.metadata" . | nindent 2 }}
  annotations:
    {{- mergeOverwrite $annotations ($ingress.annotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $host }}]
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: gateway, port: {name: https}}
{{- end }}
