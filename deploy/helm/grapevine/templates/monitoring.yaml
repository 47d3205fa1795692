{{- $name := include "grapevine.fullname" . -}}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | fromYaml | merge (dict) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "grapevine.selector" . | nindent 6 }}
      app.kubernetes.io/component: peers
  endpoints:
    - port: api
      interval: {{ .Values.serviceMonitor.interval }}
      {{- $tls := (.Values.api).tlsSecret }}
      {{- if or $tls .Values.serviceMonitor.tlsConfig }}
      scheme: https
      {{- $default := dict "serverName" (printf "%s.%s.svc" $name .Release.Namespace) "ca" (dict "secret" (dict "name" $tls "key" "tls.crt")) }}
      tlsConfig: {{- .Values.serviceMonitor.tlsConfig | default $default | toYaml | nindent 8 }}
      {{- end }}
      {{- with .Values.serviceMonitor.tokenSecret }}
      authorization:
        credentials: {name: {{ quote . }}, key: token}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "grapevine.job" . }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | fromYaml | merge (dict) .Values.prometheusRule.labels | toYaml | nindent 4 }}
spec:
  {{- .Files.Get "monitoring/alerts.yml" | replace `job=~"grapevine.*"` (printf `job="%s"` (include "grapevine.job" .)) | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- if .Values.grafanaDashboard.enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | fromYaml | merge (dict) .Values.grafanaDashboard.labels | toYaml | nindent 4 }}
data:
  grapevine.json: {{ .Files.Get "monitoring/dashboard.json" | quote }}
{{- end }}
