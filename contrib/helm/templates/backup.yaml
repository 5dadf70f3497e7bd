{{- if .Values.backup.enabled }}
{{- $name := printf "%s-backup" (include "rusd.name" .) }}
{{- $remote := include "rusd.remote" (list . "snapshots") }}
{{- /* Releases of the same name may share s3.path. A namespace contains no dot. */}}
{{- $prefix := printf "/%s." .Release.Namespace }}
apiVersion: batch/v1
kind: CronJob
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-backup") | nindent 2 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int .Values.backup.timeoutSeconds }}
      backoffLimit: 3
      template:
        metadata: {{- include "rusd.podMetadata" (list . "backup") | nindent 10 }}
        spec:
          {{- include "rusd.pod" (list . true) | nindent 10 }}
          restartPolicy: Never
          # Each step runs only if the previous one succeeded, so the last backup never expires.
          initContainers:
            - name: save
              {{- include "rusd.container" . | nindent 14 }}
              {{- include "rusd.resources" (list . "jobResources") | nindent 14 }}
              command: [rusdctl, snapshot, save, /scratch/snapshot.db]
              env: {{- include "rusd.clientEnv" (list . (include "rusd.serviceURL" .)) | nindent 16 }}
              volumeMounts:
                - {name: scratch, mountPath: /scratch}
                {{- include "rusd.clientMounts" . | nindent 16 }}
          {{- if not .Values.backup.maxAge }}
          containers:
          {{- end }}
            - name: upload
              {{- include "rusd.rclone" . | nindent 14 }}
              command: [rclone, copyto, --verbose, /scratch/snapshot.db, {{ printf "%s%s$(POD).db" $remote $prefix | quote }}]
          {{- with .Values.backup.maxAge }}
          containers:
            - name: expire
              {{- include "rusd.rclone" $ | nindent 14 }}
              command:
                - rclone
                - delete
                - --verbose
                - --max-depth=1
                - --min-age={{ . }}
                - --filter=- {{ $prefix }}$(POD).db
                {{- /* Another release's name may begin with this CronJob's. */}}
                - --filter=- {{ $prefix }}{{ $name }}-*-backup-*
                - --filter=+ {{ $prefix }}{{ $name }}-[0-9]*.db
                - --filter=- **
                - {{ quote $remote }}
          {{- end }}
          volumes:
            - {name: scratch, emptyDir: {}}
            {{- include "rusd.clientVolumes" . | nindent 12 }}
            {{- include "rusd.rcloneVolumes" . | nindent 12 }}
{{- end }}
