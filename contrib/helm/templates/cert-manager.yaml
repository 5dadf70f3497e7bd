{{- $name := include "rusd.name" . }}
{{- $headless := include "rusd.headlessName" . }}
{{- range $side := list "peer" "client" }}
{{- $options := (get $.Values.tls $side).certManager }}
{{- if $options.enabled }}
{{- $ca := printf "%s-%s-ca" $name $side }}
{{- if not $options.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "rusd.metadata" (dict "root" $ "suffix" (printf "-%s-root" $side)) | nindent 2 }}
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "rusd.metadata" (dict "root" $ "suffix" (printf "-%s-ca" $side)) | nindent 2 }}
spec:
  isCA: true
  commonName: {{ $ca }}
  secretName: {{ $ca }}
  duration: 87600h0m0s
  # With the same key, certificates from before and after a renewal of the CA accept each other.
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Never}
  issuerRef: {name: {{ $name }}-{{ $side }}-root, kind: Issuer}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{- include "rusd.metadata" (dict "root" $ "suffix" (printf "-%s-ca" $side)) | nindent 2 }}
spec:
  ca: {secretName: {{ $ca }}}
{{- end }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{- include "rusd.metadata" (dict "root" $ "suffix" (printf "-%s-cert" $side)) | nindent 2 }}
spec:
  secretName: {{ $name }}-{{ $side }}-cert
  # No common name, which rusd would take for a user's.
  subject: {organizations: [rusd]}
  {{- $names := list (printf "*.%s" (include "rusd.domain" $)) }}
  {{- if eq $side "client" }}
  {{- range list "" (print "." $.Release.Namespace) (print "." $.Release.Namespace ".svc") (print "." $.Release.Namespace ".svc." $.Values.clusterDomain) }}
  {{- $names = concat $names (list (print $name .) (print "*." $headless .)) }}
  {{- end }}
  {{- /* OpenSSL needs two labels after a wildcard. With all possible members, scaling needs no new certificate. */}}
  {{- range until 9 }}
  {{- $names = append $names (printf "%s-%d.%s" $name . $headless) }}
  {{- end }}
  {{- end }}
  dnsNames: {{- concat $names ($options.dnsNames | default list) | uniq | toYaml | nindent 4 }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  issuerRef: {{- $options.issuerRef | default (dict "name" $ca "kind" "Issuer") | toYaml | nindent 4 }}
{{- end }}
{{- end }}
