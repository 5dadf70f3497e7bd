{{- $name := include "rusd.name" . }}
{{- $source := include "rusd.peerSource" . }}
{{- if eq $source "derived" }}
# A rendering cannot hold a random secret and be repeatable, so Kubernetes supplies one: the token of
# an account that has no permissions and that no pod runs as. To replace the secret, delete the
# ServiceAccount: the same account always yields the same token.
apiVersion: v1
kind: ServiceAccount
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-peer-secret") | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: v1
kind: Secret
{{- $account := dict "kubernetes.io/service-account.name" (printf "%s-peer-secret" $name) }}
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-peer-secret" "annotations" $account) | nindent 2 }}
type: kubernetes.io/service-account-token
{{- else if eq $source "generated" }}
# Only in a release of an earlier chart or image. Deleting it before an upgrade renews it.
apiVersion: v1
kind: Secret
metadata: {{- include "rusd.metadata" (dict "root" . "suffix" "-peer-tls") | nindent 2 }}
type: kubernetes.io/tls
data:
  {{- with (lookup "v1" "Secret" .Release.Namespace (printf "%s-peer-tls" $name)).data }}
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
