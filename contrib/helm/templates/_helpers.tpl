{{/* At most 45 characters, because the name of a CronJob is limited to 52. */}}
{{- define "rusd.name" -}}
{{- $default := ternary .Release.Name (printf "%s-rusd" .Release.Name) (contains "rusd" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 45 | trimSuffix "-" -}}
{{- end -}}

{{- define "rusd.instance" -}}
app.kubernetes.io/name: rusd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Selects the members, but not the pods of Jobs. */}}
{{- define "rusd.selector" -}}
{{ include "rusd.instance" . }}
app.kubernetes.io/component: member
{{- end -}}

{{- define "rusd.labels" -}}
{{ include "rusd.instance" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{/* ---- addresses ---- */}}

{{/* The domain below which each member has its name. */}}
{{- define "rusd.domain" -}}
{{ include "rusd.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "rusd.clientScheme" -}}
{{ if .Values.tls.client.existingSecret }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "rusd.serviceURL" -}}
{{ include "rusd.clientScheme" . }}://{{ include "rusd.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{/* These two take (list $ POD). */}}
{{- define "rusd.clientURL" -}}
{{ include "rusd.clientScheme" (first .) }}://{{ last . }}.{{ include "rusd.domain" (first .) }}:2379
{{- end -}}

{{- define "rusd.peerURL" -}}
{{ if (first .).Values.tls.peer.enabled }}https{{ else }}http{{ end }}://{{ last . }}.{{ include "rusd.domain" (first .) }}:2380
{{- end -}}

{{- define "rusd.members" -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "rusd.name" $) $i -}}
{{ if $i }},{{ end }}{{ $pod }}={{ include "rusd.peerURL" (list $ $pod) }}
{{- end -}}
{{- end -}}

{{- define "rusd.endpoints" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "rusd.clientURL" (list $ (printf "%s-%d" (include "rusd.name" $) $i)) }}
{{- end -}}
{{- end -}}

{{/* ---- parts of pods ---- */}}

{{/* Takes (list $ COMPONENT).  No versions here: a new chart alone must not restart the members. */}}
{{- define "rusd.podLabels" -}}
{{- $own := include "rusd.instance" (first .) | fromYaml -}}
{{ merge (dict "app.kubernetes.io/component" (last .)) $own (first .).Values.podLabels | toYaml }}
{{- end -}}

{{- define "rusd.pod" -}}
automountServiceAccountToken: false
{{- /* A Service named rusd or etcd would add variables that look like flags of the server. */}}
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key := list "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $.Values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "rusd.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
{{- end -}}

{{/* What rusdctl needs to reach the cluster as root.  Takes (list $ ENDPOINTS). */}}
{{- define "rusd.clientEnv" -}}
{{- $values := (first .).Values -}}
- {name: RUSDCTL_ENDPOINTS, value: {{ last . | quote }}}
{{- if $values.tls.client.existingSecret }}
- {name: RUSDCTL_CACERT, value: /etc/rusd/client/ca.crt}
{{- end }}
{{- if $values.tls.client.clientCertAuth }}
- {name: RUSDCTL_CERT, value: /etc/rusd/client/tls.crt}
- {name: RUSDCTL_KEY, value: /etc/rusd/client/tls.key}
{{- end }}
{{- if $values.auth.existingSecret }}
- {name: RUSDCTL_USER, value: root}
- {name: RUSDCTL_PASSWORD_FILE, value: /etc/rusd/auth/password}
{{- end }}
{{- end -}}

{{- define "rusd.clientMounts" -}}
{{- if .Values.tls.client.existingSecret }}
- {name: client-tls, mountPath: /etc/rusd/client, readOnly: true}
{{- end }}
{{- if .Values.auth.existingSecret }}
- {name: auth, mountPath: /etc/rusd/auth, readOnly: true}
{{- end }}
{{- end -}}

{{- define "rusd.clientVolumes" -}}
{{- with .Values.tls.client.existingSecret }}
- name: client-tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- with .Values.auth.existingSecret }}
- name: auth
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
    items: [{key: {{ quote $.Values.auth.passwordKey }}, path: password}]
{{- end }}
{{- end -}}

{{/* ---- rclone ---- */}}

{{- define "rusd.remote" -}}
:s3:{{ required "s3.path is required for backup and restore" (trimAll "/" .Values.s3.path) }}
{{- end -}}

{{- define "rusd.rclone" -}}
image: {{ quote .Values.s3.image }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{- toYaml .Values.securityContext | nindent 2 }}
resources: {{- toYaml .Values.jobResources | nindent 2 }}
volumeMounts:
  - {name: scratch, mountPath: /scratch}
{{- with .Values.s3.existingSecret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
env:
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - {name: HOME, value: /scratch}
  - {name: RCLONE_CONFIG, value: /dev/null}
  - {name: RCLONE_S3_ENV_AUTH, value: "true"}
  - {name: RCLONE_S3_NO_CHECK_BUCKET, value: "true"}
  {{- range $key := list "provider" "endpoint" "region" }}
  {{- with get $.Values.s3 $key }}
  - {name: RCLONE_S3_{{ upper $key }}, value: {{ quote . }}}
  {{- end }}
  {{- end }}
{{- end -}}
