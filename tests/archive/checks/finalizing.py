"""A cluster of the first release keeps its level of features after an upgrade, until an operator raises it."""

import json

from bed import release
from runner.programs import eventually

FIRST_RELEASE, ITS_LEVEL = "1ce8539", 5


def test_an_upgrade_keeps_the_feature_level_until_it_is_raised(world):
    folder = release.unpack(world, FIRST_RELEASE)
    data = [folder / name for name in release.THREE]
    cluster = world.cluster(world.no_store(), size=3, data=data, **release.KEEP_ALL, **release.WITH_PERMISSIONS)

    def status():
        done = cluster.try_klamm("cluster", "status", "--output", "json")
        return done.returncode == 0 and json.loads(done.stdout)

    eventually("all brokers are upgraded", lambda: (found := status()) and found["well"] and found["notes"])
    eventually("they support a higher level", lambda: status()["levels"]["supported"] > ITS_LEVEL)
    drain = ["cluster", "drain", "self", "--leaders"]
    allow = ["acl", "add", "--user", "bob", "--cluster", "--allow", "describe"]
    for words in [drain, allow]:
        done = cluster.try_klamm(*words)
        assert done.returncode != 0 and "klamm cluster version --finalize" in done.stderr, done
    before = status()
    assert before["levels"]["finalized"] == ITS_LEVEL, before
    assert [note["code"] for note in before["notes"]] == ["not_finalized"], before

    cluster.klamm("cluster", "version", "--finalize")
    for words in [drain, allow]:
        cluster.klamm(*words)
    after = status()
    assert after["levels"]["finalized"] == before["levels"]["supported"] and not after["notes"], after
    assert after["balance"] == "repair", "an upgrade does not start to move replicas"
    return f"from level {ITS_LEVEL} to {after['levels']['finalized']}"
