"""The GitHub workflows, and the role that they assume."""

import re

import yaml

from fake import iam
from fake.template import Stack
from runner.programs import DEPLOY, ROOT

ISSUER = "token.actions.githubusercontent.com"


def test_the_pipeline_tests_as_root_with_the_projects_rust():
    rust = re.search(r'rust-version = "(.*)"', (ROOT / "Cargo.toml").read_text())[1]
    jobs = _jobs("pipeline.yml")
    assert "cargo ci --install" in [step.get("run") for step in jobs["test"]["steps"]]
    assert "--privileged" in jobs["test"]["container"]["options"]
    assert jobs["test"]["container"]["image"] == f"rust:{rust}-bookworm"
    assert jobs["build"]["env"]["RUSTUP_TOOLCHAIN"] == rust
    assert f"FROM rust:{rust}-" in (ROOT / "docker/Dockerfile").read_text()
    assert set(jobs["roll"]["needs"]) == {"test", "build"}


def test_only_a_person_starts_the_finalization():
    assert "--finalize" not in (DEPLOY / "pipeline.yml").read_text()
    workflow = yaml.load((DEPLOY / "finalize.yml").read_text(), yaml.BaseLoader)
    assert list(workflow["on"]) == ["workflow_dispatch"]
    assert workflow["jobs"]["finalize"]["steps"][-1]["run"].endswith("--finalize")


def test_the_role_trusts_both_forms_of_the_subject():
    environments = [_jobs("pipeline.yml")["roll"]["environment"], _jobs("finalize.yml")["finalize"]["environment"]]
    for given, repository, expected in [
        ("example/klamm", "example/klamm", True),
        ("example/klamm", "example@12/klamm@34", True),
        ("example@12/klamm@34", "example@12/klamm@34", True),
        ("example@12/klamm@34", "example@12/klamm@345", False),
        ("example@12/klamm@34", "example/klamm", False),
        ("example/klamm", "example-2@12/klamm@34", False),
        ("example/klamm", "example@12/klamm-2@34", False),
    ]:
        for environment in environments:
            assert _trusts(given, f"repo:{repository}:environment:{environment}") == expected, (given, repository)
        assert not _trusts(given, f"repo:{repository}:ref:refs/heads/main")


def _trusts(repository, subject):
    given = {"ClusterName": "orders", "GitHubRepository": repository}
    stack = Stack("access", (DEPLOY / "access.yaml").read_text(), given, {"orders-archive-policy": "policy"}, {})
    (trust,) = stack.of_type("IAM::Role")["access-pipelinerole"]["AssumeRolePolicyDocument"]["Statement"]
    context = {f"{ISSUER}:aud": "sts.amazonaws.com", f"{ISSUER}:sub": subject}
    return iam.allows([trust | {"Resource": "*"}], "sts:AssumeRoleWithWebIdentity", "role", context)


def _jobs(name):
    return yaml.safe_load((DEPLOY / name).read_text())["jobs"]
