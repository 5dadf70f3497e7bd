{{- /* A Job's spec. Takes (list $ TARGET). With a target it needs no member, because they may be down. */}}
{{- define "rusd.rehearsal" -}}
{{- $target := last . -}}
{{- with first . -}}
{{- /*
A comparison waits until the latest write is archived. rusdctl's default wait suits an archive.timeout
of up to 30 s. A longer one needs time in the Job.
*/}}
{{- $timeout := toDate "2006Z07" "1970Z" | dateModify .Values.archive.timeout | unixEpoch | int -}}
{{- $waitsLonger := and (gt $timeout 30) (le (mul $timeout 2) (int .Values.archive.rehearsal.timeoutSeconds)) -}}
{{- $compares := and (not $target) (or (le $timeout 30) $waitsLonger) -}}
activeDeadlineSeconds: {{ int .Values.archive.rehearsal.timeoutSeconds }}
backoffLimit: 1
template:
  metadata: {{- include "rusd.podMetadata" (list . "rehearsal") | nindent 4 }}
  spec:
    {{- include "rusd.pod" (list . true) | nindent 4 }}
    restartPolicy: Never
    initContainers: {{- include "rusd.installRclone" . | nindent 6 }}
    containers:
      - name: rehearse
        {{- include "rusd.container" . | nindent 8 }}
        {{- include "rusd.resources" (list . "jobResources") | nindent 8 }}
        command:
          - rusdctl
          - snapshot
          - rehearse
          - {{ printf "--archive-remote=%s" (include "rusd.remote" (list . "archive")) | quote }}
          - --rclone-program=/opt/rclone/rclone
          - --initial-cluster-token={{ include "rusd.token" . }}
          - --data-dir=/var/tmp/rehearsal
          {{- if $compares }}
          {{- /* Unlike the variable, the flag fails the Job if the archive belongs to another cluster. */}}
          - --endpoints=$(RUSDCTL_ENDPOINTS)
          {{- end }}
          {{- if $target.toRevision }}
          - --to-revision={{ int64 $target.toRevision }}
          {{- else if and $target (ne $target.toTime "latest") }}
          - {{ printf "--to-time=%s" $target.toTime | quote }}
          {{- else if and $compares $waitsLonger }}
          - --archive-wait={{ add $timeout 90 }}s
          {{- end }}
        envFrom: {{- include "rusd.rcloneEnvFrom" . | default "[]" | nindent 10 }}
        env:
          {{- include "rusd.rcloneEnv" . | nindent 10 }}
          {{- include "rusd.cryptEnv" (list . "archive") | nindent 10 }}
          {{- if $compares }}
          {{- include "rusd.clientEnv" (list . (include "rusd.endpoints" .)) | nindent 10 }}
          {{- end }}
        volumeMounts:
          - {name: scratch, mountPath: /var/tmp}
          - {name: rclone, mountPath: /opt/rclone, readOnly: true}
          {{- include "rusd.rcloneMounts" . | nindent 10 }}
          {{- if $compares }}
          {{- include "rusd.clientMounts" . | nindent 10 }}
          {{- end }}
    volumes:
      - {name: scratch, emptyDir: {}}
      - {name: rclone, emptyDir: {}}
      {{- include "rusd.rcloneVolumes" . | nindent 6 }}
      {{- if $compares }}
      {{- include "rusd.clientVolumes" . | nindent 6 }}
      {{- end }}
{{- end -}}
{{- end -}}

{{- $rehearsal := .Values.archive.rehearsal }}
{{- if and .Values.archive.enabled $rehearsal.enabled }}
# Proves that the latest backup and the WAL after it restore the cluster's data.
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-verify") | nindent 2 }}
spec:
  schedule: {{ quote $rehearsal.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec: {{- include "rusd.rehearsal" (list . dict) | nindent 6 }}
{{- end }}
{{- if or $rehearsal.toTime $rehearsal.toRevision }}
{{- $spec := include "rusd.rehearsal" (list . $rehearsal) }}
---
# A Job is immutable, so its name depends on its contents.
apiVersion: batch/v1
kind: Job
{{- $labels := dict "rusd/rehearses" (include "rusd.name" .) }}
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" (print "-target-" (sha256sum $spec | trunc 8)) "labels" $labels) | nindent 2 }}
spec: {{- $spec | nindent 2 }}
{{- end }}
