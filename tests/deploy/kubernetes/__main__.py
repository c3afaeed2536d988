"""Tests of the Helm chart: real Helm, and a real Kubernetes whose kubelets run the image.

    python3 tests/deploy/kubernetes                 all checks
    python3 tests/deploy/kubernetes lint. scaling   those whose name or file contains one of these words

Brokers come from `target/release/klamm` (or `KLAMM_BINARY`). The checks need micromamba, which installs Helm and
Kubernetes. All but `lint` also need what `tests/deploy/docker` needs, and Go.
`cluster` starts Kubernetes, with stand-ins for disks and load balancers, and `checks` has the checks.
A failed check leaves its logs in `target/kubernetes`.
"""

import sys
from pathlib import Path

# For the packages `containers` and `runner`.
sys.path.extend(map(str, Path(__file__).resolve().parents[1:3]))
from runner import suite

suite.main(__doc__, Path(__file__).parent)
