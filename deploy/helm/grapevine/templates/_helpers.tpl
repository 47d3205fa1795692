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

{{/* How many orderers must sign a block. The default is that of the genesis. The quorum of BFT is never below the default of Raft. */}}
{{- define "grapevine.threshold" -}}
{{- $n := len .Values.network.orderers -}}
{{- $default := add (div (add $n (div (sub $n 1) 3)) 2) 1 -}}
{{- if eq (toString .Values.network.ordering) "raft" -}}
{{- $default = ternary (add (div $n 2) 1) (div (add $n 3) 2) (has $n (list 1 3)) -}}
{{- end -}}
{{- .Values.network.ordererThreshold | default $default | int -}}
{{- end }}

{{/* What the two containers have in common. */}}
{{- define "grapevine.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.resources | nindent 2 }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* Not empty if the peer cannot write to /tmp, and the values name no other place. */}}
{{- define "grapevine.lacksTmp" -}}
{{- $hasPlace := .Values.persistence.tmp -}}
{{- range .Values.extraEnv }}{{ if eq .name "TMPDIR" }}{{ $hasPlace = true }}{{ end }}{{ end -}}
{{- if and (.Values.securityContext).readOnlyRootFilesystem (not $hasPlace) }}true{{ end -}}
{{- end }}

{{/* The bytes of a size with a unit, as Kubernetes or the peer spells it. It is 0 for any other value. */}}
{{- define "grapevine.bytes" -}}
{{- $units := dict "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{- $number := regexFind "^[0-9.]+" (toString .) -}}
{{- $unit := toString . | trimPrefix $number | trim | trimSuffix "B" -}}
{{- mulf (float64 $number) (get $units $unit | default 0) | int64 -}}
{{- end }}

{{/* A setting, with a size in the spelling of Kubernetes (16Gi) converted to that of the peer. */}}
{{- define "grapevine.size" -}}
{{- if regexMatch "^[0-9.]+ ?([kMGT]|[KMGT]i)$" (toString .) -}}
{{- if regexMatch "[KMG]i$" . }}{{ . }}B{{ else }}{{ include "grapevine.bytes" . }}B{{ end -}}
{{- else }}{{ . }}{{ end -}}
{{- end }}

{{/* The API's Secrets by the names of their volumes. An upgrade with --reuse-values may have no value api. */}}
{{- define "grapevine.apiSecrets" -}}
{{- $api := .Values.api | default dict -}}
{{- range $volume, $secret := dict "tls" $api.tlsSecret "tokens" $api.tokensSecret "clients" $api.clientCASecret }}
{{- with $secret }}
{{ $volume }}: {{ quote . }}
{{- end }}
{{- end }}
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
{{- $secrets := include "grapevine.apiSecrets" . | fromYaml -}}
{{- range $key, $file := dict "api_tls_cert" "tls/tls.crt" "api_tls_key" "tls/tls.key" "api_tokens" "tokens/api.tokens" "api_client_ca" "clients/ca.crt" -}}
{{- if hasKey $secrets (dir $file) }}{{ $_ = set $settings $key (print "/api/" $file) }}{{ end -}}
{{- end -}}
{{- range $key, $value := $settings }}
- name: GRAPEVINE_{{ upper $key }}
  {{- if kindIs "slice" $value }}
  value: {{ join "," $value | quote }}
  {{- else if kindIs "float64" $value }}
  value: {{ int64 $value | quote }}
  {{- else if has $key (list "keep" "pool_max_bytes" "block_preferred_bytes") }}
  value: {{ include "grapevine.size" $value | quote }}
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
{{- $volume := include "grapevine.bytes" .Values.persistence.size | int64 -}}
{{- if and $volume (ge (include "grapevine.bytes" .Values.settings.keep | int64) $volume) -}}
{{- fail (printf "settings.keep is %v, and persistence.size is %v: the volume would fill up; want about four fifths of it, or set persistence.size to the size of volumes that have grown" .Values.settings.keep .Values.persistence.size) -}}
{{- end -}}
{{- $secrets := include "grapevine.apiSecrets" . | fromYaml -}}
{{- if and $secrets.clients (not (and $secrets.tls .Values.settings.api_client_scopes)) -}}
{{- fail "api.clientCASecret needs api.tlsSecret, and settings.api_client_scopes such as [billing=submit]" -}}
{{- end -}}
{{- $monitor := .Values.serviceMonitor -}}
{{- $mayRead := or $monitor.tokenSecret ($monitor.tlsConfig).cert (has .Values.settings.api_anonymous (list "read" "submit")) -}}
{{- if and $monitor.enabled (or $secrets.tokens $secrets.clients) (not $mayRead) -}}
{{- fail "Prometheus may not read the metrics: set serviceMonitor.tokenSecret, or a client certificate in serviceMonitor.tlsConfig" -}}
{{- end -}}
{{- $n := len .Values.network.orderers -}}
{{- if and .Values.network.ordererThreshold (gt (int .Values.network.ordererThreshold) $n) -}}
{{- fail (printf "network.ordererThreshold is %v, and network.orderers has %d: want at most that many" .Values.network.ordererThreshold $n) -}}
{{- end -}}
{{- end }}
