{{- if .Values.declareHook.enabled }}
# Removes members before Helm deletes their pods, and lets new pods join. If the Job fails, Helm
# changes no pod. It also runs if replicas is unchanged, which undoes an interrupted resize.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "rusd.name" . }}-declare
  labels: {{- include "rusd.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: {{ int .Values.declareHook.timeoutSeconds }}
  backoffLimit: 3
  template:
    metadata:
      labels: {{- include "rusd.podLabels" (list . "declare") | nindent 8 }}
    spec:
      {{- include "rusd.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: declare
          {{- include "rusd.container" . | nindent 10 }}
          resources: {{- toYaml .Values.jobResources | nindent 12 }}
          command: [rusdctl, member, declare, {{ include "rusd.members" . | quote }}]
          env: {{- include "rusd.clientEnv" (list . (include "rusd.endpoints" .)) | nindent 12 }}
          volumeMounts: {{- include "rusd.clientMounts" . | default "[]" | nindent 12 }}
      volumes: {{- include "rusd.clientVolumes" . | default "[]" | nindent 8 }}
{{- end }}
