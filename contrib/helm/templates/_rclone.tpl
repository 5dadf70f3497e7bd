{{/* Access to the bucket. */}}

{{/* Whether the server runs rclone. */}}
{{- define "rusd.usesArchive" -}}
{{ if or .Values.archive.enabled .Values.restore.source }}true{{ end }}
{{- end -}}

{{/* ---- directories in the bucket ---- */}}

{{- define "rusd.snapshotsPath" -}}
:s3:{{ required "s3.path is required for backup, archive and restore" (trimAll "/" .Values.s3.path) }}
{{- end -}}

{{- define "rusd.archivePath" -}}
{{ include "rusd.snapshotsPath" . }}/{{ include "rusd.token" . }}
{{- end -}}

{{- define "rusd.sourcePath" -}}
:s3:{{ trimAll "/" .Values.restore.source }}
{{- end -}}

{{/* These three take (list $ DIRECTORY), which is "snapshots", "archive" or "source". */}}
{{- define "rusd.cryptSecret" -}}
{{- $values := (first .).Values -}}
{{ ternary $values.restore.sourceEncryptionSecret $values.s3.encryption.existingSecret (eq (last .) "source") | default "" }}
{{- end -}}

{{- define "rusd.remote" -}}
{{ if include "rusd.cryptSecret" . }}{{ last . }}:{{ else }}{{ include (printf "rusd.%sPath" (last .)) (first .) }}{{ end }}
{{- end -}}

{{/*
Each directory is the root of its own crypt remote. If its name were encrypted too, a wrong password
would select another directory, and the archive would look empty.
*/}}
{{- define "rusd.cryptEnv" -}}
{{- if $secret := include "rusd.cryptSecret" . }}
{{- $prefix := print "RCLONE_CONFIG_" (upper (last .)) }}
- {name: {{ $prefix }}_TYPE, value: crypt}
- {name: {{ $prefix }}_REMOTE, value: {{ include (printf "rusd.%sPath" (last .)) (first .) | quote }}}
- name: {{ $prefix }}_PASSWORD
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: password}}
- name: {{ $prefix }}_PASSWORD2
  valueFrom: {secretKeyRef: {name: {{ quote $secret }}, key: salt, optional: true}}
{{- if eq (last .) "snapshots" }}
{{- /* Operators choose a snapshot by its name. */}}
- {name: {{ $prefix }}_FILENAME_ENCRYPTION, value: "off"}
{{- else }}
- {name: {{ $prefix }}_STRICT_NAMES, value: "true"}
{{- end }}
{{- end }}
{{- end -}}

{{/* ---- volumes ---- */}}

{{/* rclone starts for each transfer, so it sees the kubelet's updates of this file. */}}
{{- define "rusd.credentialsVolume" -}}
{{- with .Values.s3.credentialsSecret }}
- name: s3-credentials
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
    items: [{key: credentials, path: credentials}]
{{- end }}
{{- end -}}

{{- define "rusd.credentialsMount" -}}
{{- if .Values.s3.credentialsSecret }}
- {name: s3-credentials, mountPath: /etc/rusd/s3-credentials, readOnly: true}
{{- end }}
{{- end -}}

{{/*
Outside the server's container, rclone gets the same configuration files, such as a private CA.
Other kinds of volumes may be tied to a member's node, and subPathExpr to its variables.
*/}}
{{- define "rusd.rcloneMounts" -}}
{{- include "rusd.credentialsMount" . }}
{{- range $volume := .Values.extraVolumes }}
{{- range $.Values.extraVolumeMounts }}
{{- if and (eq .name $volume.name) (pick $volume "secret" "configMap" "projected") (not .subPathExpr) (ne (clean .mountPath) "/scratch") }}
{{ toYaml (list .) }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "rusd.rcloneVolumes" -}}
{{- include "rusd.credentialsVolume" . }}
{{- $mounted := dict }}
{{- range include "rusd.rcloneMounts" . | fromYamlArray }}
{{- $_ := set $mounted .name true }}
{{- end }}
{{- range .Values.extraVolumes }}
{{- if hasKey $mounted .name }}
{{ toYaml (list .) }}
{{- end }}
{{- end }}
{{- end -}}

{{/* ---- containers ---- */}}

{{/* Items of envFrom and of env. */}}
{{- define "rusd.rcloneEnvFrom" -}}
{{- with .Values.s3.existingSecret -}}
- secretRef: {name: {{ quote . }}}
{{- end -}}
{{- end -}}

{{- define "rusd.rcloneEnv" -}}
- {name: RCLONE_CONFIG, value: /dev/null}
- {name: RCLONE_S3_ENV_AUTH, value: "true"}
- {name: RCLONE_S3_NO_CHECK_BUCKET, value: "true"}
{{- range $key := list "provider" "endpoint" "region" }}
{{- with get $.Values.s3 $key }}
- {name: RCLONE_S3_{{ upper $key }}, value: {{ quote . }}}
{{- end }}
{{- end }}
{{- if .Values.s3.credentialsSecret }}
- {name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/rusd/s3-credentials/credentials}
{{- end }}
{{- with .Values.s3.encryption.kmsKeyId }}
- {name: RCLONE_S3_SERVER_SIDE_ENCRYPTION, value: "aws:kms"}
- {name: RCLONE_S3_SSE_KMS_KEY_ID, value: {{ quote . }}}
{{- end }}
{{- with .Values.s3.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* A container that transfers snapshots. */}}
{{- define "rusd.rclone" -}}
{{ include "rusd.image" (list . .Values.s3.image) }}
{{ include "rusd.resources" (list . "jobResources") }}
volumeMounts:
  - {name: scratch, mountPath: /scratch}
  {{- include "rusd.rcloneMounts" . | nindent 2 }}
envFrom: {{- include "rusd.rcloneEnvFrom" . | default "[]" | nindent 2 }}
env:
  - name: POD
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - {name: HOME, value: /scratch}
  {{- include "rusd.rcloneEnv" . | nindent 2 }}
  {{- include "rusd.cryptEnv" (list . "snapshots") | nindent 2 }}
{{- end -}}

{{/* An init container in which rclone, a static program, copies itself to the volume "rclone". */}}
{{- define "rusd.installRclone" -}}
- name: install-rclone
  {{- include "rusd.image" (list . .Values.s3.image) | nindent 2 }}
  {{- include "rusd.resources" (list . "jobResources") | nindent 2 }}
  {{- /* --metadata keeps the mode, and the IDs -1 keep it from changing the owner to root. */}}
  command: [rclone, copyto, --config=/dev/null, --copy-links, --metadata, --metadata-set=uid=-1, --metadata-set=gid=-1, /proc/self/exe, /opt/rclone/rclone]
  volumeMounts:
    - {name: rclone, mountPath: /opt/rclone}
{{- end -}}
