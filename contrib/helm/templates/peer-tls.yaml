{{- if and .Values.tls.peer.enabled (not .Values.tls.peer.existingSecret) }}
{{- $name := printf "%s-peer-tls" (include "rusd.name" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "rusd.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace $name).data }}
  {{- toYaml . | nindent 2 }}
  {{- else }}
  {{- /* The CA's key is discarded, so this is the only certificate that members accept. */}}
  {{- $ca := genCA "rusd peer CA" 3650 }}
  {{- $peer := genSignedCert "rusd peer" nil (list (printf "*.%s" (include "rusd.domain" .))) 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $peer.Cert }}
  tls.key: {{ b64enc $peer.Key }}
  {{- end }}
{{- end }}
