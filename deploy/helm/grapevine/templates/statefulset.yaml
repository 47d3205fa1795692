{{- include "grapevine.check" . -}}
{{- $name := include "grapevine.fullname" . -}}
{{- $secrets := include "grapevine.apiSecrets" . | fromYaml -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace }}
  labels: {{- include "grapevine.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel # a peer becomes ready by finding others
  updateStrategy: {{- toYaml .Values.updateStrategy | nindent 4 }}
  minReadySeconds: {{ .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "grapevine.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "grapevine.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # their variables would begin with GRAPEVINE_, as settings do
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "grapevine.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      initContainers:
        - name: home # the only container that sees the keys of other peers
          {{- include "grapevine.container" . | nindent 10 }}
          args:
            - provision
            - home
            - /keys
            - --index=$(POD_INDEX)
            - --host={{ $name }}-{index}.{{ include "grapevine.peerDomain" . }}
            {{- if ne (.Values.network.chain | default "auto") "auto" }}
            - --chain={{ .Values.network.chain }}
            {{- end }}
          env:
            - name: POD_INDEX
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
          volumeMounts:
            - {name: home, mountPath: /var/lib/grapevine}
            - {name: keys, mountPath: /keys, readOnly: true}
        {{- if .Values.importVolume }}
        - name: import
          {{- include "grapevine.container" . | nindent 10 }}
          args: {{- concat (list "ledger" "import") .Values.importArgs | toYaml | nindent 12 }}
          volumeMounts:
            - {name: home, mountPath: /var/lib/grapevine}
            - {name: archive, mountPath: /archive, readOnly: true}
        {{- end }}
      containers:
        - name: peer
          {{- include "grapevine.container" . | nindent 10 }}
          args: {{- prepend .Values.extraArgs "start" | toYaml | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- include "grapevine.settings" . | trim | nindent 12 }}
            {{- if include "grapevine.lacksTmp" . }}
            - {name: TMPDIR, value: /dev/shm} # every pod has it, and kubectl drain does not object
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: api, containerPort: 9700}
            - {name: quic, containerPort: 9701, protocol: UDP}
            - {name: tcp, containerPort: 9701}
          {{- range $key := list "startupProbe" "livenessProbe" "readinessProbe" }}
          {{- with get $.Values $key }}
          {{ $key }}: {{- toYaml . | nindent 12 }}
          {{- end }}
          {{- end }}
          {{- with .Values.preStopSeconds }}
          lifecycle:
            preStop:
              sleep: {seconds: {{ . }}}
          {{- end }}
          volumeMounts:
            - {name: home, mountPath: /var/lib/grapevine}
            {{- if .Values.persistence.tmp }}
            - {name: tmp, mountPath: /tmp}
            {{- end }}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /api/{{ $volume }}, readOnly: true} # no subPath, so that updates arrive
            {{- end }}
      volumes:
        {{- if .Values.persistence.tmp }}
        - name: tmp
          emptyDir: {}
        {{- end }}
        - name: keys
          secret:
            secretName: {{ .Values.network.existingSecret | quote }}
            defaultMode: 288 # 0440
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret:
            secretName: {{ quote $secret }}
            defaultMode: 288
        {{- end }}
        {{- with .Values.importVolume }}
        - name: archive
          {{- toYaml . | nindent 10 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: home
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
