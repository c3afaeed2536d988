"""Tests of the Helm chart: real Helm, a real control plane of Kubernetes, and real brokers in namespaces.

    python3 tests/deploy/kubernetes                 all checks
    python3 tests/deploy/kubernetes lint. scaling   those whose name or file contains one of these words

Brokers come from `target/release/klamm` (or `KLAMM_BINARY`). The checks need micromamba, which installs Helm and
Kubernetes. All but `lint` also need root, iproute2 and Go.
`cluster` starts the control plane, `node` has stand-ins for the kubelet, DNS, kube-proxy and volumes, and `checks` the
checks. A failed check leaves its logs in `target/kubernetes`.
"""

import sys
from pathlib import Path

# For the packages `containers` and `runner`.
sys.path.extend(map(str, Path(__file__).resolve().parents[1:3]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
