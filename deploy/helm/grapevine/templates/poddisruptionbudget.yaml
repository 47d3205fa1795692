{{- if and .Values.podDisruptionBudget.enabled .Values.network.orderers -}}
{{- $name := include "grapevine.fullname" . -}}
# A quorum of the orderers stays. The chain needs no other peer.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-orderers
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | nindent 4 }}
spec:
  minAvailable: {{ include "grapevine.threshold" . }}
  selector:
    matchLabels: {{- include "grapevine.selector" . | nindent 6 }}
    matchExpressions:
      - key: statefulset.kubernetes.io/pod-name
        operator: In
        values:
          {{- range .Values.network.orderers }}
          - {{ $name }}-{{ int . }}
          {{- end }}
{{- end }}
