{{/* Who can reach the data. A store is open only if its values say so. */}}

{{/* extraArgs and extraEnv, one per line, each as NAME=VALUE with the name of the flag. */}}
{{- define "rusd.extraSettings" -}}
{{- range .Values.extraArgs }}
{{ regexReplaceAll "^-+" . "" }}
{{- end }}
{{- range .Values.extraEnv }}
{{- if regexMatch "^(ETCD|RUSD)_" .name }}
{{ substr 5 -1 .name | lower | replace "_" "-" }}={{ .value | default "" }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "rusd.checkAccess" -}}
{{- $off := "(0|f|F|false|False|FALSE)" -}}
{{- $settings := include "rusd.extraSettings" . -}}
{{- $public := regexReplaceAll `(?i)http://(localhost|127(\.\d+){3}|\[::1\]):` $settings "loopback:" -}}
{{- /* For each chosen protection, the setting that undoes it. The last of two flags wins. */}}
{{- $undone := list -}}
{{- if .Values.auth.existingSecret -}}
{{- $undone = regexFind (printf `(?m)^(root-password-file=|auto-enable-auth=%s)$` $off) $settings | append $undone -}}
{{- end -}}
{{- if .Values.tls.client.clientCertAuth -}}
{{- $undone = regexFind (printf `(?m)^(trusted-ca-file=|client-cert-auth=%s|listen-client(-http)?-urls=.*(?i:http)://.*)$` $off) $public | append $undone -}}
{{- end -}}

{{- if .Values.auth.allowAnonymous -}}
{{- else if not $undone -}}
{{- fail (join "\n" (list "any pod could read and write all keys, so choose how clients authenticate:"
  "  with the root password in a Secret:  --set auth.existingSecret=NAME"
  "  with client certificates:            --set tls.client.clientCertAuth=true,tls.client.certManager.enabled=true"
  "  not at all:                          --set auth.allowAnonymous=true"
  "In an upgrade, only the last keeps clients without credentials working. See doc/kubernetes.md#installing")) -}}
{{- else if not (has "" $undone) -}}
{{- fail (printf "extraArgs, extraEnv: %s lets clients in without credentials: remove it, or add `--set auth.allowAnonymous=true`" (first $undone)) -}}
{{- else if not (or .Values.tls.peer.enabled .Values.networkPolicy.enabled) -}}
{{- /* Not refused: a service mesh may protect the port, and an installed release cannot change the value. */}}
{{- include "rusd.warn" (list . "with tls.peer.enabled=false, only the peer key keeps other pods from reading and writing all keys through the peer port, and not during an upgrade or while a member joins: set networkPolicy.enabled") -}}
{{- else if and .Values.tls.peer.enabled .Values.tls.peer.existingSecret (eq .Values.tls.peer.existingSecret (include "rusd.clientSecret" .)) -}}
{{- include "rusd.warn" (list . "tls.peer and tls.client have the same CA, so a client's certificate opens the peer port: give tls.peer.existingSecret its own") -}}
{{- end -}}
{{- end -}}
