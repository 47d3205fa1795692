{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "grapevine.fullname" . }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "grapevine.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: 9701, protocol: UDP}
        - {port: 9701, protocol: TCP}
      from:
        - podSelector:
            matchLabels: {{- include "grapevine.selector" . | nindent 14 }}
        {{- with .Values.networkPolicy.peersFrom }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    {{- with .Values.networkPolicy.apiFrom }}
    - ports:
        - {port: 9700, protocol: TCP}
      from: {{- toYaml . | nindent 8 }}
    {{- end }}
{{- end }}
