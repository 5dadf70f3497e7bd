{{- /*
Prints nothing. Helm renders deeper files first, so this one precedes the other templates of every
instance of this chart in the release, including that of a dependency's dependency.
*/}}

{{- /* "helm upgrade --reuse-values" ignores values.yaml, so an older release lacks these. */}}
{{- $added := fromYaml `
global: {}
tls: {peer: {certManager: {}}, client: {certManager: {}}}
networkPolicy: {}
serviceAccount: {}
s3: {encryption: {}}
archive:
  timeout: 5s
  backupInterval: 6h
  backupKeep: 8
  autoRestore: true
  rehearsal: {enabled: true, schedule: "17 3 * * *", timeoutSeconds: 3000}
` }}
{{- range $key, $defaults := $added }}
{{- $_ := set $.Values $key (mergeOverwrite $defaults (get $.Values $key | default dict | deepCopy)) }}
{{- end }}
{{- $_ := set .Values "shutdownWaitSeconds" (.Values.shutdownWaitSeconds | default 150) }}

{{- /* All charts of a release share .Release. See rusd.serviceSelector. */}}
{{- $name := include "rusd.name" . }}
{{- $stores := .Release.rusdStores | default list }}
{{- if has $name $stores }}
{{- fail (printf "two stores of this release are named %s: give each its own fullnameOverride" $name) }}
{{- end }}
{{- $_ := set .Release "rusdStores" (append $stores $name) }}

{{- $_ := set .Values "rusdWarnings" list }}
{{- include "rusd.checkValues" . }}
{{- include "rusd.checkInstalled" . }}
