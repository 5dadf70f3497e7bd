# The workloads of the held-out corpus: a shop, its databases, batch jobs and cluster add-ons.
# They share no code with the training workloads. The Secrets hold placeholders.
releases:
- name: storefront
  namespace: shop-production
  tool: helm --server-side=false
  operator: certificate-issuer
  then: rollout restart deployment/storefront-web
  objects:
  - apiVersion: v1
    kind: ServiceAccount
    metadata: &web
      name: storefront-web
      labels: &web-labels {app.kubernetes.io/name: web, app.kubernetes.io/instance: storefront, app.kubernetes.io/version: 4.18.2,
        app.kubernetes.io/managed-by: Helm, helm.sh/chart: storefront-2.7.1, team: customer-experience}
  - apiVersion: v1
    kind: ConfigMap
    metadata: *web
    data:
      proxy.conf: |
        worker_processes auto;
        error_log /dev/stderr warn;
        events { worker_connections 4096; }
        http {
          log_format main '$remote_addr [$time_local] "$request" $status $body_bytes_sent $request_time';
          gzip on;
          gzip_types text/css application/javascript image/svg+xml;
          upstream renderer { server 127.0.0.1:3000; keepalive 32; }
          server {
            listen 8080;
            location /assets/ { root /srv; expires 30d; add_header Cache-Control "public, immutable"; }
            location / { proxy_pass http://renderer; proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for; }
          }
        }
  - apiVersion: apps/v1
    kind: Deployment
    metadata: *web
    spec:
      replicas: 6
      selector: &web-pods {matchLabels: {app.kubernetes.io/name: web, app.kubernetes.io/instance: storefront}}
      template:
        metadata:
          labels: *web-labels
          annotations: {checksum/proxy: 6f1c0a9be4d27c5583aa01f9d6e3b7421c8d05ef9a34b6170d2ce85b4f7a93c1, logs.example.org/parser: json}
        spec:
          serviceAccountName: storefront-web
          securityContext: {runAsUser: 10001, fsGroup: 10001}
          topologySpreadConstraints: [{maxSkew: 2, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: *web-pods}]
          containers:
          - name: renderer
            image: images.example.org/shop/storefront-renderer:4.18.2-9c41e7d
            ports: [{name: node, containerPort: 3000}]
            env:
            - {name: NODE_ENV, value: production}
            - {name: NODE_OPTIONS, value: --max-old-space-size=768}
            - {name: CATALOG_URL, value: "http://catalog-api.shop-production.svc.cluster.local:8080/v2"}
            - {name: CHECKOUT_URL, value: "http://checkout.payments.svc.cluster.local:8080"}
            - {name: SUPPORTED_LOCALES, value: "en-GB,de-DE,fr-FR,nl-NL,pl-PL"}
            - {name: TRACE_AGENT_HOST, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            resources: {requests: {cpu: 15m, memory: 200Mi}, limits: {memory: 1Gi}}
            readinessProbe: {httpGet: {path: /api/status, port: node}, periodSeconds: 15}
            livenessProbe: {tcpSocket: {port: node}, initialDelaySeconds: 30, periodSeconds: 20}
          - name: proxy
            image: images.example.org/mirror/proxy-unprivileged:1.27.3-alpine
            ports: [{name: web, containerPort: 8080}]
            resources: {requests: {cpu: 5m, memory: 32Mi}}
            securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false}
            volumeMounts: [{name: proxy-conf, mountPath: /etc/proxy/proxy.conf, subPath: proxy.conf}, {name: cache, mountPath: /var/cache/proxy}]
          volumes: [{name: proxy-conf, configMap: {name: storefront-web}}, {name: cache, emptyDir: {sizeLimit: 256Mi}}]
  - {apiVersion: v1, kind: Service, metadata: *web, spec: {selector: {app.kubernetes.io/name: web}, ports: [{name: web, port: 80, targetPort: web}]}}
  - {apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: *web, spec: {minAvailable: 50%, selector: *web-pods}}
  - apiVersion: networking.k8s.io/v1
    kind: Ingress
    metadata: {<<: *web, annotations: {ingress.example.org/proxy-body-size: 8m, ingress.example.org/ssl-redirect: "true"}}
    spec:
      ingressClassName: public
      rules: [{host: shop.example.org, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: storefront-web, port: {name: web}}}}]}}]
  - apiVersion: pki.example.org/v1
    kind: Certificate
    metadata: *web
    spec: {secretName: storefront-tls, dnsNames: [shop.example.org, www.shop.example.org], duration: 2160h0m0s, renewBefore: 360h0m0s,
      issuerRef: {group: pki.example.org, kind: ClusterIssuer, name: acme-production}, privateKey: {algorithm: ECDSA, size: 256}}
    status: &issued
      {notBefore: "2026-11-02T07:14:51Z", notAfter: "2027-01-31T07:14:50Z", renewalTime: "2027-01-16T07:14:50Z", revision: 7, conditions: [
        {type: Ready, status: "True", reason: Issued, message: The certificate is valid and matches its specification, lastTransitionTime: "2026-11-02T08:13:22Z"}]}

- name: catalog
  namespace: shop-production
  tool: kubectl
  operator: rollout-operator
  then: set image deployment/catalog-api api=images.example.org/shop/catalog-api:2026.12.17-b3318
  objects:
  - apiVersion: v1
    kind: ConfigMap
    metadata: &catalog {name: catalog-api, labels: &catalog-labels {app: catalog-api, tier: backend, cost-center: "4410", owner: merchandising}}
    data: {DB_POOL_MAX: "24", DB_HOST: orders-db.databases.svc, CACHE_TTL_SECONDS: "300", FEATURE_FLAGS: "facets,synonyms,price-history", TZ: Europe/Amsterdam}
  - {apiVersion: v1, kind: Secret, metadata: *catalog, stringData: {username: placeholder, password: placeholder}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: *catalog
    spec:
      replicas: 4
      strategy: {rollingUpdate: {maxSurge: 2, maxUnavailable: 0}}
      selector: {matchLabels: {app: catalog-api}}
      template:
        metadata: {labels: *catalog-labels, annotations: {prometheus.io/scrape: "true", prometheus.io/path: /actuator/prometheus}}
        spec:
          terminationGracePeriodSeconds: 60
          initContainers:
          - {name: schema-migration, image: "images.example.org/shop/catalog-schema:118-once", args: [migrate, -connectRetries=10], envFrom: [{configMapRef: {name: catalog-api}}]}
          containers:
          - name: api
            image: images.example.org/shop/catalog-api:2026.12.09-b3290
            ports: [{containerPort: 8080}]
            envFrom: [{configMapRef: {name: catalog-api}}]
            env:
            - {name: JAVA_TOOL_OPTIONS, value: "-XX:MaxRAMPercentage=75 -XX:+UseG1GC -XX:+ExitOnOutOfMemoryError -Dfile.encoding=UTF-8"}
            - {name: SPRING_PROFILES_ACTIVE, value: "prod,kubernetes"}
            - {name: OTEL_SERVICE_NAME, value: catalog-api}
            - {name: OTEL_EXPORTER_OTLP_ENDPOINT, value: "http://collector.observability.svc:4317"}
            - {name: OTEL_TRACES_SAMPLER_ARG, value: "0.05"}
            - {name: KAFKA_BOOTSTRAP_SERVERS, value: "broker-0.streaming.svc:9092,broker-1.streaming.svc:9092,broker-2.streaming.svc:9092"}
            - {name: DB_USER, valueFrom: {secretKeyRef: {name: catalog-api, key: username}}}
            - {name: DB_PASSWORD, valueFrom: {secretKeyRef: {name: catalog-api, key: password}}}
            resources: {requests: {cpu: 20m, memory: 384Mi}, limits: {cpu: "2", memory: 1536Mi}}
            startupProbe: {httpGet: {path: /actuator/health/liveness, port: 8080}, failureThreshold: 30, periodSeconds: 5}
            readinessProbe: {httpGet: {path: /actuator/health/readiness, port: 8080}}
            livenessProbe: {httpGet: {path: /actuator/health/liveness, port: 8080}, timeoutSeconds: 3}
  - {apiVersion: v1, kind: Service, metadata: *catalog, spec: {selector: {app: catalog-api}, ports: [{port: 8080}]}}
  - apiVersion: autoscaling/v2
    kind: HorizontalPodAutoscaler
    metadata: *catalog
    spec: {minReplicas: 4, maxReplicas: 20, scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: catalog-api},
      metrics: [{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 65}}}]}
  - apiVersion: mesh.example.org/v1beta1
    kind: TrafficRoute
    metadata: *catalog
    spec:
      hosts: [catalog-api.shop-production.svc.cluster.local]
      http:
      - {match: [{headers: {x-canary: {exact: "1"}}}], route: [{destination: {host: catalog-api, subset: canary}}]}
      - {timeout: 2.5s, retries: {attempts: 3, perTryTimeout: 800ms, retryOn: "5xx,reset,connect-failure"},
         route: [{weight: 95, destination: {host: catalog-api, subset: stable}}, {weight: 5, destination: {host: catalog-api, subset: canary}}]}
    status: {canaryWeight: 5, failedChecks: 0, iterations: 2, lastAppliedSpec: 7d5b9c64f8, phase: Progressing}

- name: checkout
  namespace: payments
  tool: kubectl --server-side --field-manager=kustomize-controller
  operator: delivery-controller
  objects:
  - apiVersion: apps/v1
    kind: Deployment
    metadata: &checkout {name: checkout, labels: &checkout-labels {service: checkout, compliance: pci, delivery.example.org/name: payments-eu-west}}
    spec:
      replicas: 4
      selector: {matchLabels: {service: checkout}}
      template:
        metadata: {labels: *checkout-labels, annotations: {mesh.example.org/status: '{"containers":["mesh-proxy"],"volumes":["mesh-run","mesh-identity"],"revision":"1-24"}'}}
        spec:
          affinity:
            podAntiAffinity:
              preferredDuringSchedulingIgnoredDuringExecution:
              - {weight: 50, podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {matchExpressions: [{key: service, operator: In, values: [checkout]}]}}}
          tolerations: [{key: dedicated, value: pci, effect: NoSchedule}]
          containers:
          - name: checkout
            image: images.example.org/payments/checkout:v1.63.0
            args: [serve, "--listen=:8080", --idempotency-window=24h, "--currencies=EUR,GBP,PLN", --risk-threshold=0.82]
            resources: {requests: {cpu: 10m, memory: 96Mi}, limits: {cpu: 750m, memory: 192Mi}}
            readinessProbe: {httpGet: {path: /-/ready, port: 8080}}
            securityContext: &locked {runAsUser: 1337, runAsGroup: 1337, runAsNonRoot: true, privileged: false, capabilities: {drop: [ALL]}}
          - name: mesh-proxy
            image: images.example.org/mesh/proxy:1.24.2-distroless
            args: [proxy, sidecar, --domain, $(POD_NAMESPACE).svc.cluster.local, --proxyLogLevel=warning, --concurrency=2]
            ports: [{name: proxy-stats, containerPort: 15090}]
            env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: INSTANCE_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: SERVICE_ACCOUNT, valueFrom: {fieldRef: {fieldPath: spec.serviceAccountName}}}
            - {name: PROXY_CPU_LIMIT, valueFrom: {resourceFieldRef: {resource: limits.cpu}}}
            - {name: CONTROL_ADDRESS, value: "control.mesh-system.svc:15012"}
            - {name: TRUST_DOMAIN, value: cluster.local}
            - {name: WORKLOAD_PORTS, value: '[{"containerPort":8080,"protocol":"TCP"}]'}
            resources: {requests: {cpu: 10m, memory: 40Mi}, limits: {cpu: "2", memory: 1Gi}}
            securityContext: *locked
            volumeMounts: [{name: mesh-run, mountPath: /var/run/mesh}, {name: mesh-identity, mountPath: /var/run/identity}]
          volumes:
          - {name: mesh-run, emptyDir: {medium: Memory}}
          - {name: mesh-identity, projected: {sources: [{serviceAccountToken: {audience: mesh-ca, expirationSeconds: 43200, path: identity}}]}}
  - {apiVersion: v1, kind: Service, metadata: *checkout, spec: {selector: {service: checkout}, ports: [{name: grpc, port: 8080, appProtocol: grpc}]}}
  - apiVersion: networking.k8s.io/v1
    kind: NetworkPolicy
    metadata: *checkout
    spec: {podSelector: {}, ingress: [{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop-production}}}], ports: [{port: 8080}]}]}
  - apiVersion: pki.example.org/v1
    kind: Certificate
    metadata: *checkout
    spec: {secretName: checkout-mtls, commonName: checkout, usages: [client auth, server auth], issuerRef: {kind: Issuer, name: payments-internal}}
    status: *issued
  - apiVersion: delivery.example.org/v1alpha1
    kind: Application
    metadata: {name: payments-eu-west, finalizers: [delivery.example.org/prune]}
    spec:
      source: {repoURL: "https://git.example.org/platform/deployments.git", path: payments/overlays/eu-west, targetRevision: main}
      syncPolicy: {automated: {prune: true, selfHeal: true}, retry: {limit: 5, backoff: {duration: 5s, factor: 2, maxDuration: 3m}}}
    status:
      health: {status: Healthy}
      reconciledAt: "2026-12-18T15:42:07Z"
      history:
      - {id: 211, deployedAt: "2026-12-11T09:03:44Z", revision: 3e9a1f07c2b85d46e0a7f3915cd8b2640e71a9fd}
      - {id: 212, deployedAt: "2026-12-15T13:27:19Z", revision: b70c54e2d91f836a4c05e7b1f29d63a8c4175e0b}
      - {id: 213, deployedAt: "2026-12-18T15:41:58Z", revision: 58d2f6a30b1e97c4d8a52f0e6b3c79141da0c8e2}
      resources:
      - {group: apps, version: v1, kind: Deployment, name: checkout, namespace: payments, status: Synced, health: {status: Healthy}}
      - {version: v1, kind: Service, name: checkout, namespace: payments, status: Synced, health: {status: Healthy}}
      - {group: networking.k8s.io, version: v1, kind: NetworkPolicy, name: checkout, namespace: payments, status: Synced}

- name: orders-db
  namespace: databases
  tool: helm
  operator: database-operator
  objects:
  - {apiVersion: v1, kind: PersistentVolume, metadata: {name: local-nvme-0}, spec: {<<: &disk {capacity: {storage: 200Gi}, accessModes: [ReadWriteOnce], storageClassName: local-nvme}, hostPath: {path: /tmp/nvme0}}}
  - {apiVersion: v1, kind: PersistentVolume, metadata: {name: local-nvme-1}, spec: {<<: *disk, hostPath: {path: /tmp/nvme1}}}
  - {apiVersion: v1, kind: PersistentVolume, metadata: {name: local-nvme-2}, spec: {<<: *disk, hostPath: {path: /tmp/nvme2}}}
  - apiVersion: apps/v1
    kind: StatefulSet
    metadata: &db
      name: orders-db
      labels: &db-labels {app.kubernetes.io/name: postgresql, app.kubernetes.io/instance: orders-db, app.kubernetes.io/component: primary, helm.sh/chart: postgresql-9.4.0}
    spec:
      replicas: 3
      serviceName: orders-db
      podManagementPolicy: Parallel
      selector: {matchLabels: {app.kubernetes.io/instance: orders-db}}
      volumeClaimTemplates: [{metadata: {name: pgdata}, spec: {accessModes: [ReadWriteOnce], storageClassName: local-nvme, resources: {requests: {storage: 200Gi}}}}]
      template:
        metadata: {labels: *db-labels}
        spec:
          containers:
          - name: postgresql
            image: images.example.org/mirror/postgres:17.2-bookworm
            args: [-c, shared_buffers=2GB, -c, max_connections=400, -c, wal_level=logical]
            env: [{name: PGDATA, value: /var/lib/postgresql/data/17}, {name: POSTGRES_DB, value: orders}, {name: POSTGRES_INITDB_ARGS, value: --data-checksums}]
            ports: [{name: tcp-postgresql, containerPort: 5432}]
            readinessProbe: {exec: {command: [/bin/sh, -c, "exec pg_isready -U orders -h 127.0.0.1 -p 5432"]}, periodSeconds: 20, timeoutSeconds: 10}
            resources: {requests: {cpu: 25m, memory: 512Mi}, limits: {cpu: "4", memory: 512Mi}}
            volumeMounts: [{name: pgdata, mountPath: /var/lib/postgresql/data}, {name: dshm, mountPath: /dev/shm}]
          volumes: [{name: dshm, emptyDir: {medium: Memory}}]
  - {apiVersion: v1, kind: Service, metadata: *db, spec: {clusterIP: None, selector: {app.kubernetes.io/instance: orders-db}, ports: [{name: tcp-postgresql, port: 5432}]}}
  - apiVersion: databases.example.org/v1
    kind: Backup
    metadata: {name: orders-db-20261218020000, labels: *db-labels}
    spec: {cluster: {name: orders-db}, method: objectStore, target: prefer-standby}
    status: {phase: completed, backupId: 20261218T020003, beginLSN: 4A/7C000028, endLSN: 4A/7D1F3A90, beginWal: 000000030000004A0000007C,
      destinationPath: "s3://example-backups/orders-db", startedAt: "2026-12-18T02:00:03Z", stoppedAt: "2026-12-18T02:19:46Z"}

- name: reports
  namespace: analytics-batch
  tool: kubectl
  operator: policy-reporter
  objects:
  - apiVersion: batch/v1
    kind: Job
    metadata: {name: revenue-backfill-2026-q4, labels: {pipeline: revenue}}
    spec:
      completions: 8
      parallelism: 4
      completionMode: Indexed
      template:
        spec:
          restartPolicy: Never
          containers:
          - name: shard
            image: images.example.org/data/etl-runner:py3.12-f08e2c1-once
            command: [/bin/bash, -ec, "python -m pipelines.revenue --shard=$JOB_COMPLETION_INDEX --from=2026-10-01 --to=2026-12-31 --output=warehouse.daily_revenue"]
            resources: {requests: {cpu: 30m, memory: 256Mi}}
  - apiVersion: batch/v1
    kind: CronJob
    metadata: {name: expire-carts}
    spec:
      schedule: "*/1 * * * *"
      jobTemplate: {spec: {template: {spec: {restartPolicy: OnFailure, containers: [{name: expire, image: "images.example.org/shop/housekeeping:0.9.4-once", args: [carts, --older-than=72h]}]}}}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: recommendation-trainer}
    spec:
      replicas: 2
      selector: {matchLabels: {run: trainer}}
      template: {metadata: {labels: {run: trainer}}, spec: {containers: [{name: train, image: "images.example.org/data/trainer:cuda12.4", resources: {limits: {example.org/gpu: 1}}}]}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: clickstream-consumer}
    spec:
      replicas: 2
      selector: {matchLabels: {run: consumer}}
      template: {metadata: {labels: {run: consumer}}, spec: {containers: [{name: consume, image: "images.example.org/data/clickstream:3.1.0-crashing"}]}}
  - apiVersion: apps/v1
    kind: Deployment
    metadata: {name: notebook-preview}
    spec:
      selector: {matchLabels: {run: notebook}}
      template: {metadata: {labels: {run: notebook}}, spec: {containers: [{name: notebook, image: "images.example.org/data/notebook:pr-1482-missing"}]}}
  - apiVersion: policy.example.org/v1alpha2
    kind: PolicyReport
    metadata: {name: 91c7e0b4-52af-4d38-b6e1-0f3a8d27c594}
    spec: {scope: {apiVersion: apps/v1, kind: Deployment, name: clickstream-consumer, namespace: analytics-batch}}
    status:
      summary: {error: 0, fail: 2, pass: 1, skip: 0, warn: 0}
      results:
      - {policy: require-requests, result: fail, severity: medium, message: "CPU and memory requests are required: /spec/template/spec/containers/0/resources"}
      - {policy: require-probes, result: fail, severity: low, message: Every container needs a liveness or readiness probe}
      - {policy: disallow-host-namespaces, result: pass, severity: high, message: The rule has passed}

- name: telemetry
  namespace: observability
  tool: helm --server-side=false
  operator: monitoring-operator
  objects:
  - {apiVersion: v1, kind: ServiceAccount, metadata: &agent {name: telemetry-agent, labels: &agent-labels {app.kubernetes.io/name: agent, app.kubernetes.io/part-of: telemetry}}}
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRole
    metadata: *agent
    rules:
    - {apiGroups: [""], resources: [nodes, nodes/metrics, nodes/proxy, namespaces, pods, events], verbs: [get, list, watch]}
    - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
    - {nonResourceURLs: [/metrics, /metrics/cadvisor], verbs: [get]}
  - apiVersion: rbac.authorization.k8s.io/v1
    kind: ClusterRoleBinding
    metadata: *agent
    roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: telemetry-agent}
    subjects: [{kind: ServiceAccount, name: telemetry-agent, namespace: observability}]
  - apiVersion: apps/v1
    kind: DaemonSet
    metadata: *agent
    spec:
      selector: {matchLabels: *agent-labels}
      template:
        metadata: {labels: *agent-labels}
        spec:
          serviceAccountName: telemetry-agent
          hostNetwork: true
          dnsPolicy: ClusterFirstWithHostNet
          tolerations: [{operator: Exists}]
          containers:
          - name: exporter
            image: images.example.org/mirror/host-exporter:v1.8.2
            args: [--path.procfs=/host/proc, "--collector.filesystem.mount-points-exclude=^/(dev|proc|sys|var/lib/kubelet/.+)($|/)"]
            ports: [{name: metrics, containerPort: 9100, hostPort: 9100}]
            livenessProbe: {httpGet: {path: /, port: 9100}}
            volumeMounts: [{name: proc, mountPath: /host/proc, readOnly: true}]
          - name: log-shipper
            image: images.example.org/mirror/log-shipper:3.2.4
            env: [{name: K8S_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}]
            resources: {requests: {cpu: 5m, memory: 48Mi}, limits: {memory: 160Mi}}
            volumeMounts: [{name: pod-logs, mountPath: /var/log/pods, readOnly: true}]
          volumes: [{name: proc, hostPath: {path: /proc}}, {name: pod-logs, hostPath: {path: /var/log/pods, type: Directory}}]
  - apiVersion: monitoring.example.org/v1
    kind: AlertRule
    metadata: {name: storefront-slo, labels: *agent-labels}
    spec:
      groups:
      - name: availability
        rules:
        - {alert: HighErrorRate, for: 10m, labels: {severity: page}, annotations: {summary: More than 2% of requests fail},
           expr: 'sum(rate(http_requests_total{job="web",code=~"5.."}[5m])) / sum(rate(http_requests_total{job="web"}[5m])) > 0.02'}
        - {alert: SlowCheckout, for: 15m, labels: {severity: ticket}, annotations: {summary: The 99th percentile of checkout latency exceeds 1.5 s},
           expr: 'histogram_quantile(0.99, sum by (le) (rate(rpc_duration_seconds_bucket{service="checkout"}[5m]))) > 1.5'}
    status: {bindings: [{name: telemetry, resource: rulers, conditions: [{type: Accepted, status: "True", lastTransitionTime: "2026-12-03T11:20:36Z"}]}]}
