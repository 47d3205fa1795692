{{/* The name of the StatefulSet. Kubernetes adds up to 11 characters for a label. */}}
{{- define "grapevine.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-grapevine" .Release.Name) (contains "grapevine" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "grapevine.selector" -}}
app.kubernetes.io/name: grapevine
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "grapevine.labels" -}}
{{ include "grapevine.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{/* The domain below which each pod has its name. */}}
{{- define "grapevine.peerDomain" -}}
{{ include "grapevine.fullname" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* Prometheus's job. Alerts compare the peers of a job, so each release has its own. */}}
{{- define "grapevine.job" -}}
grapevine/{{ .Release.Namespace }}/{{ include "grapevine.fullname" . }}
{{- end }}

{{/* How many orderers must sign a block. The default is that of the genesis. */}}
{{- define "grapevine.threshold" -}}
{{- $n := len .Values.network.orderers -}}
{{- $default := ternary (add (div $n 2) 1) (div (add $n 3) 2) (has $n (list 1 3)) -}}
{{- .Values.network.ordererThreshold | default $default | int -}}
{{- end }}

{{/* What the two containers have in common. */}}
{{- define "grapevine.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion | toString) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* The settings as environment variables. */}}
{{- define "grapevine.settings" -}}
{{- $name := include "grapevine.fullname" . -}}
{{- $hosts := list -}}
{{- range list $name (printf "$(POD_NAME).%s-peers" $name) -}}
{{- $inNamespace := printf "%s.%s" . $.Release.Namespace -}}
{{- $hosts = concat $hosts (list . $inNamespace (printf "%s.svc" $inNamespace) (printf "%s.svc.%s" $inNamespace $.Values.clusterDomain)) -}}
{{- end -}}
{{- $settings := deepCopy .Values.settings -}}
{{- $_ := set $settings "api" "0.0.0.0:9700" -}}
{{- $_ = set $settings "api_public" true -}}
{{- $_ = set $settings "api_hosts" (concat $hosts (.Values.settings.api_hosts | default list)) -}}
{{- range $key, $value := $settings }}
- name: GRAPEVINE_{{ upper $key }}
  {{- if kindIs "slice" $value }}
  value: {{ join "," $value | quote }}
  {{- else if kindIs "float64" $value }}
  value: {{ int64 $value | quote }}
  {{- else }}
  value: {{ quote $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Refuses values with which the network would not run. */}}
{{- define "grapevine.check" -}}
{{- $_ := required "image.repository is empty: build the image, push it, and name it there" .Values.image.repository -}}
{{- $_ = required "network.existingSecret is empty: make a Secret of the directory of peer provision network, and name it there" .Values.network.existingSecret -}}
{{- range .Values.network.orderers -}}
{{- if and (int $.Values.replicas) (ge (int .) (int $.Values.replicas)) -}}
{{- fail (printf "replicas is %v, but pod %v is in network.orderers: raise replicas, or first take the orderer out of the chain's rules (peer chain propose --remove-orderer), and then out of network.orderers" $.Values.replicas .) -}}
{{- end -}}
{{- end -}}
{{- $n := len .Values.network.orderers -}}
{{- if and .Values.network.ordererThreshold (gt (int .Values.network.ordererThreshold) $n) -}}
{{- fail (printf "network.ordererThreshold is %v, and network.orderers has %d: want at most that many" .Values.network.ordererThreshold $n) -}}
{{- end -}}
{{- end }}
