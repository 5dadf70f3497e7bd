{{/* Parts of pods. */}}

{{/* Takes (list $ USES_S3). */}}
{{- define "rusd.pod" -}}
{{- $values := (first .).Values -}}
automountServiceAccountToken: false
{{- $account := $values.serviceAccount.name | default (ternary (include "rusd.name" (first .)) "" (not (not $values.serviceAccount.create))) }}
{{- with and (last .) $values.s3.serviceAccountName | default $account }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- /* A Service named rusd or etcd would add variables that look like flags of the server. */}}
enableServiceLinks: false
securityContext: {{- include "rusd.securityContext" (list (first .) $values.podSecurityContext) | nindent 2 }}
{{- $secrets := list }}
{{- range concat ($values.imagePullSecrets | default list) ($values.global.imagePullSecrets | default list) }}
{{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
{{- with uniq $secrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with get $values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{- end -}}

{{/* Takes (list $ CONTEXT). */}}
{{- define "rusd.securityContext" -}}
{{- $context := last . | default dict -}}
{{- if (first .).Values.openshift -}}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" -}}
{{- end -}}
{{ toYaml $context }}
{{- end -}}

{{/* Takes (list $ IMAGE).  As in Docker, a first component with a dot or a port is a registry. */}}
{{- define "rusd.image" -}}
{{- $values := (first .).Values -}}
{{- $image := last . -}}
{{- with $values.global.imageRegistry | default "" | trimSuffix "/" -}}
{{- if not (hasPrefix (print . "/") $image) -}}
{{- $image = printf "%s/%s" . (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $image "") -}}
{{- end -}}
{{- end -}}
image: {{ quote $image }}
imagePullPolicy: {{ $values.image.pullPolicy }}
securityContext: {{- include "rusd.securityContext" (list (first .) $values.securityContext) | nindent 2 }}
{{- end -}}

{{- define "rusd.container" -}}
{{ include "rusd.image" (list . (printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion))) }}
{{- end -}}

{{/* The user's containers.  Takes (list $ CONTAINERS). */}}
{{- define "rusd.extraContainers" -}}
{{- $root := first . -}}
{{- $context := include "rusd.securityContext" (list $root $root.Values.securityContext) | fromYaml -}}
{{- range last . }}
{{ ternary . (set (deepCopy .) "securityContext" $context) (hasKey . "securityContext") | list | toYaml }}
{{- end }}
{{- end -}}

{{/* Takes (list $ VALUE_NAME).  A default request yields to a lower limit; any other is refused. */}}
{{- define "rusd.resources" -}}
{{- $key := last . -}}
{{- $defaults := ternary (dict "cpu" "100m" "memory" "512Mi") (dict "cpu" "50m" "memory" "64Mi") (eq $key "resources") -}}
{{- $resources := get (first .).Values $key | default dict | deepCopy -}}
{{- range $name, $limit := $resources.limits -}}
{{- $request := get ($resources.requests | default dict) $name -}}
{{- if and $request (not (kindIs "invalid" $limit)) -}}
{{- if gt (include "rusd.quantity" (list $key $request) | float64) (include "rusd.quantity" (list $key $limit) | float64) -}}
{{- if ne (toString $request) (get $defaults $name) -}}
{{- fail (printf "%s.requests.%s (%v) exceeds %s.limits.%s (%v)" $key $name $request $key $name $limit) -}}
{{- end -}}
{{- $_ := set $resources.requests $name $limit -}}
{{- end -}}
{{- end -}}
{{- end -}}
resources: {{- toYaml $resources | nindent 2 }}
{{- end -}}

{{/* ---- rusdctl ---- */}}

{{/* What rusdctl needs to reach the cluster as root.  Takes (list $ ENDPOINTS). */}}
{{- define "rusd.clientEnv" -}}
{{- $values := (first .).Values -}}
- {name: RUSDCTL_ENDPOINTS, value: {{ last . | quote }}}
{{- if include "rusd.clientSecret" (first .) }}
- {name: RUSDCTL_CACERT, value: /etc/rusd/client/ca.crt}
{{- end }}
{{- if $values.tls.client.clientCertAuth }}
- {name: RUSDCTL_CERT, value: /etc/rusd/client/tls.crt}
- {name: RUSDCTL_KEY, value: /etc/rusd/client/tls.key}
{{- end }}
{{- if $values.auth.existingSecret }}
- {name: RUSDCTL_USER, value: root}
- {name: RUSDCTL_PASSWORD_FILE, value: /etc/rusd/auth/password}
{{- end }}
{{- end -}}

{{- define "rusd.clientMounts" -}}
{{- if include "rusd.clientSecret" . }}
- {name: client-tls, mountPath: /etc/rusd/client, readOnly: true}
{{- end }}
{{- if .Values.auth.existingSecret }}
- {name: auth, mountPath: /etc/rusd/auth, readOnly: true}
{{- end }}
{{- end -}}

{{- define "rusd.clientVolumes" -}}
{{- with include "rusd.clientSecret" . }}
- name: client-tls
  secret: {secretName: {{ quote . }}, defaultMode: 0440}
{{- end }}
{{- with .Values.auth.existingSecret }}
- name: auth
  secret:
    secretName: {{ quote . }}
    defaultMode: 0440
    items: [{key: {{ quote $.Values.auth.passwordKey }}, path: password}]
{{- end }}
{{- end -}}
