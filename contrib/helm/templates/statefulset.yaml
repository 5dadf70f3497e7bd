{{- $name := include "rusd.name" . }}
{{- $clientURL := include "rusd.clientURL" (list . "$(POD)") }}
{{- $identity := list
  "--name=$(POD)"
  "--data-dir=/var/lib/rusd/data"
  (printf "--initial-advertise-peer-urls=%s" (include "rusd.peerURL" (list . "$(POD)")))
  (printf "--initial-cluster-token=%s.%s" $name .Release.Namespace) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "rusd.labels" . | nindent 4 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No member is ready until a majority runs.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- include "rusd.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "rusd.podLabels" (list . "member") | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "rusd.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: 60
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else if eq .Values.antiAffinity "hard" }}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "rusd.selector" . | nindent 18 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "rusd.selector" . | nindent 20 }}
        {{- end }}
      {{- if .Values.restore.snapshot }}
      {{- with .Values.s3.serviceAccountName }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      initContainers:
        - name: download
          {{- include "rusd.rclone" . | nindent 10 }}
          command:
            - rclone
            - copyto
            # Otherwise a missing object counts as an empty directory.
            - --error-on-no-transfer
            - --ignore-times
            - --verbose
            - {{ printf "%s/%s" (include "rusd.remote" .) .Values.restore.snapshot | quote }}
            - /scratch/snapshot.db
        - name: restore
          {{- include "rusd.container" . | nindent 10 }}
          resources: {{- toYaml .Values.jobResources | nindent 12 }}
          command:
            - rusdctl
            - snapshot
            - restore
            - /scratch/snapshot.db
            - --skip-existing
            {{- toYaml $identity | nindent 12 }}
            {{- with int64 .Values.restore.bumpRevision }}
            - --bump-revision={{ . }}
            - --mark-compacted
            {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/rusd}
            - {name: scratch, mountPath: /scratch}
      {{- end }}
      containers:
        - name: rusd
          {{- include "rusd.container" . | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          command:
            - rusd
            {{- toYaml $identity | nindent 12 }}
            - --initial-cluster-state=auto
            - --advertise-client-urls={{ $clientURL }}
            - --listen-client-urls={{ include "rusd.clientScheme" . }}://0.0.0.0:2379
            - --listen-peer-urls={{ ternary "https" "http" .Values.tls.peer.enabled }}://0.0.0.0:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --quota-backend-bytes={{ int64 .Values.quotaBytes }}
            {{- if .Values.tls.peer.enabled }}
            - --peer-cert-file=/etc/rusd/peer/tls.crt
            - --peer-key-file=/etc/rusd/peer/tls.key
            - --peer-trusted-ca-file=/etc/rusd/peer/ca.crt
            - --peer-client-cert-auth
            {{- if not .Values.tls.peer.existingSecret }}
            # The generated CA has signed nothing else, so there is no need to wait for reverse DNS.
            - --peer-skip-client-san-verification
            {{- end }}
            {{- end }}
            {{- if .Values.tls.client.existingSecret }}
            - --cert-file=/etc/rusd/client/tls.crt
            - --key-file=/etc/rusd/client/tls.key
            {{- end }}
            {{- if .Values.tls.client.clientCertAuth }}
            - --trusted-ca-file=/etc/rusd/client/ca.crt
            - --client-cert-auth
            {{- end }}
            {{- if .Values.auth.existingSecret }}
            - --root-password-file=/etc/rusd/auth/password
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            - configMapRef: {name: {{ $name }}}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- include "rusd.clientEnv" (list . $clientURL) | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # Not /health: it fails on a full store, from which clients must still be able to delete.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 10
            failureThreshold: {{ div (int .Values.startupTimeoutSeconds) 2 }}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          volumeMounts:
            - {name: data, mountPath: /var/lib/rusd}
            - {name: scratch, mountPath: /var/tmp}
            {{- if .Values.tls.peer.enabled }}
            - {name: peer-tls, mountPath: /etc/rusd/peer, readOnly: true}
            {{- end }}
            {{- include "rusd.clientMounts" . | nindent 12 }}
      volumes:
        - {name: scratch, emptyDir: {}}
        {{- if .Values.tls.peer.enabled }}
        - name: peer-tls
          secret:
            secretName: {{ .Values.tls.peer.existingSecret | default (printf "%s-peer-tls" $name) | quote }}
            defaultMode: 0440
        {{- end }}
        {{- include "rusd.clientVolumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.persistence.size }}}
