"""Sets of values that together take each branch of the templates."""

from cluster.api import Object
from cluster.image import REPOSITORY

ROLE = "arn:aws:iam::123456789012:role/klamm"
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
# What `helm template` needs.
OFFLINE: Object = {
    "image": {"repository": REPOSITORY},
    "auth": {"existingSecret": "auth"},
    "tls": {"existingSecret": "tls"},
}

VARIANTS: dict[str, Object] = {
    "generated": {"image": {"repository": REPOSITORY}},
    "existing": OFFLINE,
    "single": OFFLINE
    | {
        "replicas": 1,
        "replicationFactor": 1,
        "rack": {"source": "none"},
        "oneBrokerPerNode": False,
        "console": {"enabled": False},
        "hooks": {"enabled": False},
        "podSecurityContext": {"runAsUser": None, "runAsGroup": None, "fsGroup": None},
        "archive": {"url": "dir:/archive/klamm"},
        "extraVolumes": [{"name": "archive", "persistentVolumeClaim": {"claimName": "archive"}}],
        "extraVolumeMounts": [{"name": "archive", "mountPath": "/archive"}],
    },
    "eks": OFFLINE
    | {
        "replicas": 6,
        "image": {"repository": "registry.test:5000/klamm", "tag": "1.2.3", "pullSecrets": ["pull"]},
        "tls": {"certManager": {"issuerRef": {"name": "company", "kind": "ClusterIssuer"}}},
        "storage": {"size": "1Ti", "className": "gp3"},
        "rack": {"source": "node", "label": "topology.k8s.aws/zone-id", "zones": ["euw1-az1", "euw1-az2", "euw1-az3"]},
        "affinity": {"podAntiAffinity": {REQUIRED: [{"topologyKey": "room", "labelSelector": {}}]}},
        "archive": {"url": "s3://bucket/klamm", "roleArn": ROLE},
        "relay": {"mode": "spare", "url": "s3://relay"},
        "schemaRegistry": {"enabled": True},
        "external": {
            "enabled": True,
            "domain": "kafka.example.com",
            "sourceRanges": ["10.0.0.0/8"],
            "loadBalancerClass": "service.k8s.aws/nlb",
            "annotations": {"service.beta.kubernetes.io/aws-load-balancer-scheme": "internal"},
        },
        "monitoring": {"podMonitor": True, "rules": True, "labels": {"release": "prometheus"}},
        "serviceAccount": {"annotations": {"team": "streams"}},
        "podAnnotations": {"team": "streams"},
        "podLabels": {"team": "streams"},
        "nodeSelector": {"pool": "brokers"},
        "tolerations": [{"key": "brokers", "operator": "Exists"}],
        "priorityClassName": "high",
    },
    "gateway": OFFLINE
    | {
        "auth": {"existingSecret": "auth", "superUsers": ["User:alice"]},
        "rack": {"source": "pod", "spread": "preferred"},
        "archive": {"url": "s3://bucket/klamm", "credentialsSecret": "keys"},
        "external": {"enabled": True, "domain": "kafka.example.com", "type": "ClusterIP", "tlsSecret": "tls"},
        "hooks": {"requireHealth": False},
        "settings": {"log.retention.ms": 604_800_000, "auto.create.topics.enable": False},
        "extraEnv": [{"name": "TZ", "value": "UTC"}],
    },
}
