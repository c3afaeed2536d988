"""The binary of an earlier release. `tests/process/cluster/upgrade.rs` builds the same files, and shares them."""

import shutil

from runner.install import lock
from runner.programs import ROOT, need, run


def released_binary(commit):
    """Returns the path of the commit's `klamm`. The first call builds it, which takes minutes."""
    git = [need("git"), "-C", ROOT]
    full_hash = run(*git, "rev-parse", "--verify", f"{commit}^{{commit}}").strip()
    binary = ROOT / "target/upgrade" / full_hash / "klamm"
    with lock(f"release-{full_hash}"):
        if not binary.exists():
            tree = binary.with_name("sources")
            tree.mkdir(parents=True, exist_ok=True)
            run(*git, "archive", full_hash, "--output", tree / "sources.tar")
            run("tar", "-xf", "sources.tar", cwd=tree)
            run(need("cargo"), "build", "--locked", "--bin", "klamm", "--target-dir", "target", cwd=tree, limit=None)
            # Only the binary is kept, because its build takes gigabytes.
            (tree / "target/debug/klamm").rename(binary)
            shutil.rmtree(tree)
    return binary
