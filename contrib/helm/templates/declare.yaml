{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "rusd.name" .) }}
{{- $resizesOldPods := and (dig "status" "readyReplicas" 0 $installed) (not (contains "--members-file=" (toJson $installed.spec)))
  (ne (int $installed.spec.replicas) (int .Values.replicas)) }}
{{- $oldImage := include "rusd.oldImage" . }}
{{- if and .Values.declareHook.enabled (or $oldImage $resizesOldPods) }}
# Only for members that neither read the mounted list nor wait for their removal. If the Job fails,
# Helm changes no pod.
apiVersion: batch/v1
kind: Job
{{- $hook := dict "helm.sh/hook" (ternary "pre-upgrade" "pre-upgrade,pre-rollback" (not $oldImage)) "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-declare" "annotations" $hook) | nindent 2 }}
spec:
  activeDeadlineSeconds: {{ int .Values.declareHook.timeoutSeconds }}
  backoffLimit: 3
  template:
    metadata: {{- include "rusd.podMetadata" (list . "declare") | nindent 6 }}
    spec:
      {{- include "rusd.pod" (list . false) | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: declare
          {{- include "rusd.container" . | nindent 10 }}
          {{- include "rusd.resources" (list . "jobResources") | nindent 10 }}
          command: [rusdctl, member, declare, {{ include "rusd.members" . | quote }}]
          env: {{- include "rusd.clientEnv" (list . (include "rusd.endpoints" .)) | nindent 12 }}
          volumeMounts: {{- include "rusd.clientMounts" . | default "[]" | nindent 12 }}
      volumes: {{- include "rusd.clientVolumes" . | default "[]" | nindent 8 }}
{{- end }}
