{{/* Names, labels and addresses. */}}

{{/* At most 45 characters, because the name of a CronJob is limited to 52. */}}
{{- define "rusd.name" -}}
{{- $default := ternary .Release.Name (printf "%s-rusd" .Release.Name) (contains "rusd" .Release.Name) -}}
{{- .Values.fullnameOverride | default $default | trunc 45 | trimSuffix "-" -}}
{{- end -}}

{{/* It also identifies the cluster in the archive. */}}
{{- define "rusd.token" -}}
{{ include "rusd.name" . }}.{{ .Release.Namespace }}
{{- end -}}

{{/* Empty if unknown. A bare tag is the user's own numbering, unless it is an older version that this chart runs. */}}
{{- define "rusd.imageVersion" -}}
{{- $inTag := .Values.image.tag | default "" | regexFind `rusd[-.]v?\d+\.\d+(\.\d+)?|^v?0\.1[4-7](\.0)?([^.\d]|$)` -}}
{{- .Values.image.version | default (regexFind `\d+\.\d+(\.\d+)?` $inTag) -}}
{{- end -}}

{{/*
Whether the image predates --members-file. If a pinned tag or digest shows no version, it counts as
old while the installed StatefulSet has it without that flag.
*/}}
{{- define "rusd.oldImage" -}}
{{- $tag := .Values.image.tag | default "" -}}
{{- $version := include "rusd.imageVersion" . -}}
{{- if $version -}}
{{- if semverCompare "<0.16.0" $version }}true{{ end -}}
{{- else if $tag -}}
{{- range lookup "apps/v1" "StatefulSet" .Release.Namespace (include "rusd.name" .) | dig "spec" "template" "spec" "containers" list -}}
{{- if and (eq .name "rusd") (hasSuffix (print ":" $tag) .image) (not (contains "--members-file=" (toJson .command))) }}true{{ end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* ---- labels ---- */}}

{{- define "rusd.instance" -}}
app.kubernetes.io/name: rusd
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/*
The StatefulSet's selector, which is immutable. It also matches the members of other stores in the
release, but a StatefulSet manages only pods that have its name.
*/}}
{{- define "rusd.selector" -}}
{{ include "rusd.instance" . }}
app.kubernetes.io/component: member
{{- end -}}

{{/*
Selects this store's members. Pods of earlier charts lack the label rusd/store, and would drop out
of the Services during an upgrade, so only a release with several stores selects by it.
*/}}
{{- define "rusd.serviceSelector" -}}
{{ include "rusd.selector" . }}
{{- if gt (len .Release.rusdStores) 1 }}
rusd/store: {{ include "rusd.name" . | quote }}
{{- end }}
{{- end -}}

{{/* An object's metadata. Takes a dict with root, and optionally name or suffix, labels and annotations. */}}
{{- define "rusd.metadata" -}}
{{- $root := .root -}}
{{- $own := merge (include "rusd.instance" $root | fromYaml) (dict
  "rusd/store" (include "rusd.name" $root)
  "app.kubernetes.io/version" $root.Chart.AppVersion
  "app.kubernetes.io/managed-by" $root.Release.Service
  "helm.sh/chart" (printf "%s-%s" $root.Chart.Name $root.Chart.Version | replace "+" "_")) -}}
name: {{ .name | default (print (include "rusd.name" $root) (.suffix | default "")) | quote }}
namespace: {{ quote $root.Release.Namespace }}
labels: {{- merge $own (.labels | default dict) ($root.Values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default dict) ($root.Values.commonAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Takes (list $ COMPONENT).  No versions here: a new chart alone must not restart the members. */}}
{{- define "rusd.podMetadata" -}}
{{- $values := (first .).Values -}}
{{- $own := merge (include "rusd.instance" (first .) | fromYaml) (dict "app.kubernetes.io/component" (last .) "rusd/store" (include "rusd.name" (first .))) -}}
labels: {{- merge $own ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- $annotations := dict }}
{{- if eq (last .) "member" }}
{{- $annotations = merge (dict) ($values.podAnnotations | default dict) (dict "kubectl.kubernetes.io/default-container" "rusd") }}
{{- end }}
{{- with merge $annotations ($values.commonAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* ---- Secrets ---- */}}

{{/* The Secret with the certificate for clients, or nothing without TLS. */}}
{{- define "rusd.clientSecret" -}}
{{- if .Values.tls.client.certManager.enabled -}}
{{ include "rusd.name" . }}-client-cert
{{- else -}}
{{ .Values.tls.client.existingSecret | default "" }}
{{- end -}}
{{- end -}}

{{/*
Where members get their certificate: none, existing, certManager, derived, or generated. Earlier
charts generated one. A release keeps it, because a member with another could not join the rest.
An old image cannot derive one.
*/}}
{{- define "rusd.peerSource" -}}
{{- $name := include "rusd.name" . -}}
{{- $secret := printf "%s-peer-tls" $name -}}
{{- if not .Values.tls.peer.enabled -}}
none
{{- else if .Values.tls.peer.existingSecret -}}
existing
{{- else if .Values.tls.peer.certManager.enabled -}}
certManager
{{- else -}}
{{- $volumes := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "template" "spec" "volumes" list -}}
{{- if or (contains (quote $secret) (toJson $volumes)) (and (not $volumes) (or (include "rusd.oldImage" .) (lookup "v1" "Secret" .Release.Namespace $secret))) -}}
generated
{{- else -}}
derived
{{- end -}}
{{- end -}}
{{- end -}}

{{/* ---- addresses ---- */}}

{{/* A pod has a DNS name below only one Service, so the members cannot have two such names. */}}
{{- define "rusd.headlessName" -}}
{{ .Values.service.headlessName | default (printf "%s-peers" (include "rusd.name" .)) }}
{{- end -}}

{{/* The domain below which each member has its name. */}}
{{- define "rusd.domain" -}}
{{ include "rusd.headlessName" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{- define "rusd.clientScheme" -}}
{{ if include "rusd.clientSecret" . }}https{{ else }}http{{ end }}
{{- end -}}

{{- define "rusd.serviceURL" -}}
{{ include "rusd.clientScheme" . }}://{{ include "rusd.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:2379
{{- end -}}

{{/* These two take (list $ POD). */}}
{{- define "rusd.clientURL" -}}
{{ include "rusd.clientScheme" (first .) }}://{{ last . }}.{{ include "rusd.domain" (first .) }}:2379
{{- end -}}

{{- define "rusd.peerURL" -}}
{{ if (first .).Values.tls.peer.enabled }}https{{ else }}http{{ end }}://{{ last . }}.{{ include "rusd.domain" (first .) }}:2380
{{- end -}}

{{- define "rusd.members" -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $pod := printf "%s-%d" (include "rusd.name" $) $i -}}
{{ if $i }},{{ end }}{{ $pod }}={{ include "rusd.peerURL" (list $ $pod) }}
{{- end -}}
{{- end -}}

{{- define "rusd.endpoints" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "rusd.clientURL" (list $ (printf "%s-%d" (include "rusd.name" $) $i)) }}
{{- end -}}
{{- end -}}
