{{- $name := include "grapevine.fullname" . -}}
# Gives each peer its name, also before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
    app.kubernetes.io/component: peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "grapevine.selector" . | nindent 4 }}
  ports:
    - {name: api, port: 9700, targetPort: api}
    - {name: quic, port: 9701, targetPort: quic, protocol: UDP}
    - {name: tcp, port: 9701, targetPort: tcp}
---
# For clients: any peer that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "grapevine.labels" . | nindent 4 }}
    app.kubernetes.io/component: api
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "grapevine.selector" . | nindent 4 }}
  ports:
    - {name: api, port: {{ .Values.service.port }}, targetPort: api}
