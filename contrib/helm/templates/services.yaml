# For clients: the ready members.
apiVersion: v1
kind: Service
metadata: {{- include "rusd.metadata" (dict "root" . "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector: {{- include "rusd.serviceSelector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
# A name for each member. Members must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata: {{- include "rusd.metadata" (dict "root" . "name" (include "rusd.headlessName" .) "labels" (dict "app.kubernetes.io/component" "member")) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rusd.serviceSelector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
