{{- $name := include "rusd.name" . }}
{{- $members := include "rusd.members" . }}
{{- $installed := lookup "v1" "ConfigMap" .Release.Namespace $name }}

{{- /* Declaring other peer URLs would ask the cluster to replace all its members. */}}
{{- with dig "data" "ETCD_INITIAL_CLUSTER" "" $installed }}
{{- if ne (splitList "," . | first) (splitList "," $members | first) }}
{{- fail "tls.peer.enabled and clusterDomain cannot be changed: restore a backup into a new release" }}
{{- end }}
{{- end }}

{{- if and .Values.tls.client.clientCertAuth (not .Values.tls.client.existingSecret) }}
{{- fail "tls.client.clientCertAuth requires tls.client.existingSecret" }}
{{- end }}

{{- with .Values.restore.snapshot }}
{{- /* In a cluster, a member that lost its volume would restore again instead of rejoining. */}}
{{- if ne (int $.Values.replicas) 1 }}
{{- fail "restore.snapshot requires replicas=1: after the restore, clear it and raise replicas in one upgrade" }}
{{- end }}
{{- /* A volume with data would be used as it is, and nothing would be restored. */}}
{{- if ne . (dig "metadata" "annotations" "rusd/restored-from" "" $installed) }}
{{- range (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace "").items }}
{{- if regexMatch (printf "^data-%s-[0-9]+$" $name) .metadata.name }}
{{- fail (printf "restore.snapshot requires new volumes, but claim %s exists: use another release name, because that claim may hold newer data than the snapshot" .metadata.name) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
# The member list is kept out of the pod template, so that scaling restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "rusd.labels" . | nindent 4 }}
  {{- with .Values.restore.snapshot }}
  annotations:
    rusd/restored-from: {{ quote . }}
  {{- end }}
data:
  ETCD_INITIAL_CLUSTER: {{ quote $members }}
