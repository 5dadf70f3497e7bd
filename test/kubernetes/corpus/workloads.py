"""The training workloads: random combinations of common Kubernetes features.

Every name begins with MARK, so that train.py can keep names out of the dictionary.

test/kubernetes/corpus/workloads.py
"""
from __future__ import annotations

import json
import random
import string
from typing import Any

Json = dict[str, Any]
MARK = "zq"
TOOLS = ("helm --server-side=false", "kubectl", "helm", "kubectl --server-side", "helm --server-side=false", "kubectl --field-manager=argocd-controller")
# With the end of the image's tag (image_server.py).
HEALTHY = [("Deployment", "")] * 3 + [("StatefulSet", ""), ("DaemonSet", ""), ("Job", "-once")]
OTHERS = [("Deployment", "-crashing"), ("Deployment", "-missing"), ("Deployment", "-silent"), ("Job", "-crashing"), ("CronJob", "-once"), ("CronJob", "-once")]
chooser = random.Random(1)


def name() -> str:
    return MARK + "".join(chooser.choices(string.ascii_lowercase, k=chooser.randint(3, 14)))


def some(*choices: tuple[float, Json]) -> Json:
    """Merges the fields, each group with its probability."""
    return {field: value for chance, fields in choices if chooser.random() < chance for field, value in fields.items()}


def several(*choices: tuple[float, Any]) -> list[Any]:
    return [value for chance, value in choices if chooser.random() < chance]


def labels(app: str) -> Json:
    recommended = {"app.kubernetes.io/name": app, "app.kubernetes.io/instance": name()}
    return some((1, recommended if chooser.random() < 0.7 else {chooser.choice(["app", "app", "k8s-app"]): app}),
                (0.5, {"app.kubernetes.io/managed-by": "Helm", "helm.sh/chart": name(), "app.kubernetes.io/version": name()}),
                (0.4, {"app.kubernetes.io/component": chooser.choice(["controller", "server", "worker", "metrics"])}), (0.3, {"app.kubernetes.io/part-of": name()}),
                (0.15, {"release": name(), "chart": name(), "heritage": "Helm"}), (0.15, {"version": "v1", "environment": "production"}))


def probe(app: str) -> Json:
    action = chooser.choice([{"httpGet": {"path": chooser.choice(["/healthz", "/health", "/ready", "/readyz", "/"]), "port": chooser.choice(["http", 8080])}}] * 4
                            + [{"tcpSocket": {"port": 8080}}, {"exec": {"command": ["/bin/sh", "-c", app]}}])
    return {**action, **some((0.6, {"initialDelaySeconds": 5}), (0.5, {"timeoutSeconds": 5}))}


def environment(app: str) -> list[Json]:
    def field(variable: str, path: str) -> Json:
        return {"name": variable, "valueFrom": {"fieldRef": {"fieldPath": path}}}
    return [{"name": name(), "value": chooser.choice([name(), "true", "false"])} for _ in range(chooser.randint(0, 5))] + several(
        (0.4, field("POD_NAME", "metadata.name")), (0.4, field("POD_NAMESPACE", "metadata.namespace")), (0.2, field("POD_IP", "status.podIP")),
        (0.2, field("NODE_NAME", "spec.nodeName")), (0.2, {"name": "LOG_LEVEL", "value": "info"}),
        (0.4, {"name": name(), "valueFrom": {"secretKeyRef": {"name": app, "key": MARK}}}),
        (0.2, {"name": name(), "valueFrom": {"configMapKeyRef": {"name": app, "key": MARK}}}),
        (0.15, {"name": "GOMEMLIMIT", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}}))


def container(app: str, ending: str, volumes: list[Json], serves: bool = False) -> Json:
    paths = {"configMap": "/etc/config/", "secret": "/etc/", "emptyDir": "/tmp/", "hostPath": "/var/log/", "downwardAPI": "/etc/"}
    mounts = [{"name": one["name"], "mountPath": paths.get(list(one)[-1], "/var/lib/") + name(), **some((0.4, {"readOnly": True}))} for one in volumes]
    memory = chooser.choice(["64Mi", "128Mi", "256Mi"])
    security = some((0.9, {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"], **some((0.2, {"add": ["NET_BIND_SERVICE"]}))}}),
                    (0.6, {"readOnlyRootFilesystem": True}), (0.5, {"runAsNonRoot": True, "runAsUser": 65534}), (0.3, {"runAsGroup": 65534}),
                    (0.2, {"privileged": False}), (0.3, {"seccompProfile": {"type": "RuntimeDefault"}}))
    found = some((1, {"name": name(), "image": "registry.example.com/%s/%s:%s%s" % (name(), app, name(), ending)}), (0.8, {"env": environment(app)}),
                 (0.8, {"volumeMounts": mounts}), (0.25, {"imagePullPolicy": "Always"}), (0.5, {"args": ["--" + name() for _ in range(3)]}),
                 (0.3, {"command": [chooser.choice(["/bin/sh", "/bin/bash"]), "-c"]}), (0.6, {"securityContext": security}),
                 (0.25, {"envFrom": [{"configMapRef": {"name": app}}, {"secretRef": {"name": app}}]}), (0.1, {"terminationMessagePolicy": "FallbackToLogsOnError"}),
                 (0.8, {"resources": some((1, {"requests": some((1, {"cpu": "10m", "memory": memory}), (0.15, {"ephemeral-storage": "50Mi"}))}),
                                          (0.8, {"limits": some((1, {"memory": "512Mi"}), (0.6, {"cpu": chooser.choice(["500m", "1"])}))}))}))
    if serves:
        found |= some((1, {"ports": several((1, {"name": "http", "containerPort": 8080}), (0.4, {"name": "metrics", "containerPort": 9090}))}),
                      (0.8, {"livenessProbe": probe(app), "readinessProbe": probe(app)}), (0.2, {"startupProbe": probe(app)}),
                      (0.15, {"lifecycle": {"preStop": {"exec": {"command": ["/bin/sh", "-c", "sleep 5"]}}}}))
    if ending == "-silent":
        found |= {check: {"httpGet": {"path": "/healthz", "port": 8080}, "periodSeconds": 5} for check in ("livenessProbe", "readinessProbe")}
    return found


def template(app: str, kind: str, ending: str, selector: Json) -> Json:
    volumes = several((0.6, {"name": "config", "configMap": {"name": app}}), (0.35, {"name": name(), "secret": {"secretName": app}}), (0.5, {"name": name(), "emptyDir": {}}),
                      (kind == "DaemonSet", {"name": name(), "hostPath": {"path": "/var/log"}}),
                      (0.1, {"name": name(), "downwardAPI": {"items": [{"path": "labels", "fieldRef": {"fieldPath": "metadata.labels"}}]}}))
    is_job = kind.endswith("Job")
    apart = {"preferredDuringSchedulingIgnoredDuringExecution": [
        {"weight": 100, "podAffinityTerm": {"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": selector}}}]}
    linux = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [
        {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}]}]}}
    spread = {"maxSkew": 1, "topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway", "labelSelector": {"matchLabels": selector}}
    mounted = volumes + several((kind == "StatefulSet", {"name": "data"}))
    spec = some((1, {"containers": [container(app, ending, mounted, not is_job)] + several((0 if is_job else 0.2, container(app, "", volumes))), "volumes": volumes}),
                (0.25, {"initContainers": [container(app, "-once", volumes)]}), (is_job, {"restartPolicy": chooser.choice(["Never", "OnFailure"])}),
                (0.7, {"serviceAccountName": app}), (0.3, {"affinity": some((0.8, {"podAntiAffinity": apart}), (0.5, {"nodeAffinity": linux}))}),
                (0.5, {"securityContext": some((0.8, {"fsGroup": 1000}), (0.7, {"runAsNonRoot": True, "runAsUser": 1000, "runAsGroup": 1000}),
                                               (0.5, {"seccompProfile": {"type": "RuntimeDefault"}}), (0.2, {"fsGroupChangePolicy": "OnRootMismatch"}))}),
                (0.3, {"nodeSelector": {"kubernetes.io/os": "linux"}}), (0.15, {"topologySpreadConstraints": [spread]}), (0.2, {"automountServiceAccountToken": True}),
                (0.25, {"tolerations": [{"key": chooser.choice(["CriticalAddonsOnly", "node-role.kubernetes.io/control-plane"]), "operator": "Exists", "effect": "NoSchedule"}]}),
                (0.15, {"priorityClassName": "system-node-critical" if kind == "DaemonSet" else "system-cluster-critical"}), (0.05, {"imagePullSecrets": [{"name": app}]}))
    annotations = some((0.3, {"checksum/config": "%064x" % chooser.getrandbits(256)}),
                       (0.3, {"prometheus.io/scrape": "true", "prometheus.io/port": "9090", "prometheus.io/path": "/metrics"}),
                       (0.1, {"cluster-autoscaler.kubernetes.io/safe-to-evict": "true"}), (0.1, {"kubectl.kubernetes.io/default-container": spec["containers"][0]["name"]}))
    return {"metadata": {"labels": selector, "annotations": annotations}, "spec": spec}


def custom(metadata: Json) -> Json:
    """Only Kubernetes' API conventions are common to custom resources, so the other fields have random names."""
    def condition(kind: str) -> Json:
        return {"type": kind, "status": chooser.choice(["True", "True", "False"]), "reason": chooser.choice(["Succeeded", "ReconcileSuccess", name()]), "message": name(),
                "lastTransitionTime": "2020-01-01T00:00:00Z", **some((0.6, {"observedGeneration": 1}))}
    spec = some((1, {name(): name(), name(): {"enabled": True, name(): [name()]}}), (0.4, {"selector": {"matchLabels": labels(name())}}),
                (0.4, {"secretRef": {"name": name(), "namespace": name()}}), (0.3, {"interval": "30s", "path": "/metrics", "port": "http"}),
                (0.3, {"targetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": name()}}))
    status = some((1, {"conditions": [condition(kind) for kind in several((1, "Ready"), (0.4, "Synced"), (0.3, "Available"))]}),
                  (0.5, {"observedGeneration": 1}), (0.3, {"phase": "Running"}))
    return {"apiVersion": MARK + ".example.com/v1alpha1", "kind": "Zqthing", "metadata": {**metadata, **some((0.5, {"finalizers": ["example.com/finalizer"]}))},
            "spec": spec, "status": status}


def application(space: str, kind: str, ending: str) -> list[Json]:
    app = name()
    selector = labels(app)
    metadata = {"name": app, "labels": selector}

    def make(version: str, what: str, **fields: Any) -> Json:
        return {"apiVersion": version, "kind": what, "metadata": metadata, **fields}
    pods = template(app, kind, ending, selector)
    spec = {"selector": {"matchLabels": selector}, "template": pods}
    job = {"template": pods, "backoffLimit": 1}
    storage = {"accessModes": ["ReadWriteOnce"], "storageClassName": app}
    claims = [{"metadata": {"name": "data"}, "spec": {**storage, "resources": {"requests": {"storage": "10Gi"}}}}]
    specs = {"Deployment": {**spec, "replicas": 1}, "DaemonSet": spec, "StatefulSet": {**spec, "serviceName": app, "volumeClaimTemplates": claims}, "Job": job,
             "CronJob": {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "successfulJobsHistoryLimit": 1, "jobTemplate": {"spec": job}}}
    rbac, role = "rbac.authorization.k8s.io", chooser.choice(["Role", "ClusterRole"])
    rules = several((1, {"apiGroups": [""], "resources": ["configmaps", "endpoints", "pods", "secrets", "services"], "verbs": ["get", "list", "watch"]}),
                    (0.5, {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create", "delete", "get", "patch", "update"]}))
    route = {"host": app + ".example.com", "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": {"service": {"name": app, "port": {"number": 80}}}}]}}
    scaling = {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": kind, "name": app}, "maxReplicas": 3}
    lease = {"holderIdentity": name(), "leaseDurationSeconds": 15, "leaseTransitions": 1, **dict.fromkeys(["acquireTime", "renewTime"], "2020-01-01T00:00:00.000000Z")}
    serves = not kind.endswith("Job")
    return several(
        (1, make("v1", "ServiceAccount")), (1, make("v1", "ConfigMap", data={MARK: name(), "config.yaml": json.dumps({name(): name()})})),
        (1, make("v1", "Secret", stringData={MARK: name()})),
        (kind == "StatefulSet", make("v1", "PersistentVolume", spec={**storage, "capacity": {"storage": "10Gi"}, "hostPath": {"path": "/tmp/" + app}})),
        (1, make("apps/v1" if serves else "batch/v1", kind, spec=specs[kind])),
        (0.8 * serves, make("v1", "Service", spec={"selector": selector, "ports": [{"name": "http", "port": 80, "targetPort": "http"}]})),
        (0.3, make(rbac + "/v1", role, rules=rules)),
        (0.3, make(rbac + "/v1", role + "Binding", roleRef={"apiGroup": rbac, "kind": "ClusterRole", "name": "view"},
                   subjects=[{"kind": "ServiceAccount", "name": app, "namespace": space}])),
        (0.2 * serves, make("networking.k8s.io/v1", "Ingress", spec={"ingressClassName": name(), "rules": [route], "tls": [{"hosts": [route["host"]], "secretName": app}]})),
        (0.2 * serves, make("policy/v1", "PodDisruptionBudget", spec={"maxUnavailable": 1, "selector": spec["selector"]})),
        (0.15 * (kind == "Deployment"), make("autoscaling/v2", "HorizontalPodAutoscaler", spec=scaling)),
        (0.3, make("coordination.k8s.io/v1", "Lease", spec=lease)), (0.9, custom(metadata)))


def releases() -> list[Json]:
    found = []
    for number, tool in enumerate((*TOOLS, "kubectl")):
        space = name()
        objects = [one for kind, ending in (HEALTHY if number < len(TOOLS) else OTHERS) for one in application(space, kind, ending)]
        found.append({"name": name(), "namespace": space, "tool": tool, "operator": "manager", "objects": objects})
    for release in found[:2]:
        release["then"] = "rollout restart deployment"
    # A pod that no node can take.
    found[-1]["then"] = "run %s --image=%s --overrides=%s" % (name(), name(), json.dumps({"spec": {"nodeSelector": {name(): name()}}}, separators=(",", ":")))
    return found
