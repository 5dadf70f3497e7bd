{{- if and .Values.archive.enabled .Values.archive.rehearsal.enabled }}
# Proves that the latest backup and the WAL after it can be restored.
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-verify") | nindent 2 }}
spec:
  schedule: {{ quote .Values.archive.rehearsal.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int .Values.archive.rehearsal.timeoutSeconds }}
      backoffLimit: 1
      template:
        metadata: {{- include "rusd.podMetadata" (list . "rehearsal") | nindent 10 }}
        spec:
          {{- include "rusd.pod" (list . true) | nindent 10 }}
          restartPolicy: Never
          initContainers: {{- include "rusd.installRclone" . | nindent 12 }}
          containers:
            - name: rehearse
              {{- include "rusd.container" . | nindent 14 }}
              {{- include "rusd.resources" (list . "jobResources") | nindent 14 }}
              command:
                - rusdctl
                - snapshot
                - rehearse
                - {{ printf "--archive-remote=%s" (include "rusd.archive" .) | quote }}
                - --rclone-program=/opt/rclone/rclone
                - --initial-cluster-token={{ include "rusd.token" . }}
                - --data-dir=/var/tmp/rehearsal
              envFrom: {{- include "rusd.rcloneEnvFrom" . | default "[]" | nindent 16 }}
              env:
                {{- include "rusd.rcloneEnv" . | nindent 16 }}
              volumeMounts:
                - {name: scratch, mountPath: /var/tmp}
                - {name: rclone, mountPath: /opt/rclone, readOnly: true}
          volumes:
            - {name: scratch, emptyDir: {}}
            - {name: rclone, emptyDir: {}}
{{- end }}
