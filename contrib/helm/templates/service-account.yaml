{{- if .Values.serviceAccount.create }}
apiVersion: v1
kind: ServiceAccount
{{- $metadata := include "rusd.metadata" (dict "root" . "annotations" .Values.serviceAccount.annotations) | fromYaml }}
metadata: {{- set $metadata "name" (.Values.serviceAccount.name | default $metadata.name) | toYaml | nindent 2 }}
automountServiceAccountToken: false
{{- end }}
