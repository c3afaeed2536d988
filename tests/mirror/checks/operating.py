"""An operator gives random commands while applications work, and the invariants of mirrors hold after each.

    SEED=7 python3 tests/mirror operating.             other steps, or those of a failure again
    SEED=2 SEEDS=20 python3 tests/mirror operating.    the seeds 2 to 21

A test names the steps that each seed has to reach. The seed decides their order, further steps, mistakes and kills.
The package `drill` explains the rest.
"""

from drill import steps
from drill.running import run_drills, run_steps


def test_a_migration_can_be_taken_back():
    goals = ["create", "take", "verify", "revoke", "promote --fence size", "promote --fence acl"]
    goals += ["failed revert", "revert", "revert --group", "revert --translate", "resync"]
    return run_drills(is_standby=False, goals=goals)


def test_a_careless_migration_leaves_kafka_as_it_was():
    goals = ["create", "failed promotion", "roll groups", "kill at the source", "promote --fence none"]
    goals += ["promote --force --fence size", "unfence", "fence again", "delete", "unfence --from"]
    return run_drills(is_standby=False, goals=goals)


def test_a_standby_is_complete_after_switches():
    goals = ["create", "set", "pause", "resume", "restart groups", "kill at the target"]
    goals += ["switch to east", "revoke a copied ACL", "switch to west"]
    return run_drills(is_standby=True, goals=goals)


def test_a_standby_is_complete_after_a_failover():
    goals = ["create", "revoke", "failover", "resync the old primary", "switch to west", "verify"]
    return run_drills(is_standby=True, goals=goals)


def test_a_wildcard_that_is_revoked_after_a_switch_does_not_return():
    run_steps(
        steps.Create(),
        steps.Switch(to="east"),
        steps.ChangeAcls(revoked_user="wildcard-3", new_rule="prefix", label="revoke a copied ACL"),
        steps.ChangeAcls(revoked_user="exception-4", new_rule="topic", label="revoke a copied ACL"),
        steps.SetForwarding(forwards=False),
        steps.Switch(to="west"),
        is_standby=True,
    )


def test_the_primary_copies_no_offsets_from_a_standby_that_has_diverged():
    run_steps(
        steps.Create(),
        steps.Switch(to="east"),
        steps.Force(is_source_lost=False, fence="none"),
        steps.Resync(service="orders"),
        is_standby=True,
    )
