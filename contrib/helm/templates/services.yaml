# For clients: the ready members.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rusd.name" . }}
  labels: {{- include "rusd.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector: {{- include "rusd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
# A name for each member. Members must find each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "rusd.name" . }}-peers
  labels:
    {{- include "rusd.labels" . | nindent 4 }}
    app.kubernetes.io/component: member
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "rusd.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
