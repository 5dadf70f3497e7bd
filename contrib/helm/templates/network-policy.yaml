{{- if .Values.networkPolicy.enabled }}
{{- $members := include "rusd.serviceSelector" . | fromYaml }}
{{- $ownPods := dict "podSelector" (dict "matchLabels" (omit $members "app.kubernetes.io/component")) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "rusd.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- toYaml $members | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2380, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- toYaml $members | nindent 14 }}
    - ports: [{port: 2379, protocol: TCP}]
      from: {{- prepend (.Values.networkPolicy.clients | default (list (dict "podSelector" dict))) $ownPods | toYaml | nindent 8 }}
    - ports: [{port: 2381, protocol: TCP}]
      {{- with .Values.networkPolicy.metrics }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
