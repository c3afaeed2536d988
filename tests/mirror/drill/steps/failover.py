"""A forced promotion of a copy that lacks records."""

import re
from dataclasses import dataclass

from runner.programs import LIMIT_SECONDS

from ..invariants import assert_reached, source_has_only_this_fence, target_has_the_offsets
from ..model import PRODUCERS, TOPICS, TOPICS_OF, Application, Service
from ..waiting import until_passes
from ..world import end_offsets
from .step import Step

BEYOND_THE_END = 1_000_000


@dataclass
class Force(Step):
    is_source_lost: bool
    fence: str

    @property
    def label(self):
        return "failover" if self.is_source_lost else f"promote --force --fence {self.fence}"

    @classmethod
    def choices(cls, model):
        # Otherwise timing would decide which ACLs the target has.
        if not (model.are_all("following") and model.are_acls_copied):
            return []
        live = [cls(is_source_lost=False, fence=fence) for fence in ["size", "acl", "none"]]
        return [cls(is_source_lost=True, fence="size"), *live]

    def apply(self, model):
        for name in model.services:
            model.services[name] = Service("promoted", self.fence, has_diverged=True, home=model.target)

    def applications_to_stop(self, before, after):
        return {*PRODUCERS, *super().applications_to_stop(before, after)}

    def perform(self, world, disturbance):
        # The producers have stopped. Once their records are copied, none of them may be lost.
        source_ends = until_passes(end_offsets, world.source, TOPICS)
        until_passes(lambda: assert_reached(end_offsets(world.target, TOPICS), source_ends, "the end of the copy"))
        fast_group = commit_beyond_the_end(world)
        transaction = open_transaction(world)
        fall_behind(world)
        if self.is_source_lost:
            self._promote_without_source(world, disturbance)
        else:
            self._promote_beside_source(world, disturbance)
        until_passes(offsets_are_lowered, world, fast_group)
        # The marker has to pass the fence, or the source's consumers would wait forever.
        until_passes(source_has_only_this_fence, world, "payments", self.fence)
        transaction.abort_transaction(LIMIT_SECONDS)

    def _promote_without_source(self, world, disturbance):
        world.source.cluster.kill()
        world.mirror.insist("resume")
        # Without the source, the command can only name the topics that may lack records.
        until_passes(dry_run_warns, world, "")
        # With one command for each service, a group's offsets have to be lowered twice.
        for topics in TOPICS_OF.values():
            world.mirror.order(disturbance, "promote", *topics, "--force")
        for broker in world.source.brokers:
            broker.start()

    def _promote_beside_source(self, world, disturbance):
        world.mirror.expect_failure("promote", "--force")
        until_passes(dry_run_warns, world, r"-\d+ lacks the offset", "--fence", self.fence)
        world.mirror.order(disturbance, "promote", "--force", "--fence", self.fence)
        world.mirror.insist("resume")


def commit_beyond_the_end(world):
    """Returns a new group that stands for one that has read more than the mirror has copied."""
    group = Application(world.unique("fast"), "assign", "orders")
    for topic in TOPICS_OF:
        world.source.commit(group.name, topic, BEYOND_THE_END)
    until_passes(target_has_the_offsets, world, group, {f"{topic}-0": BEYOND_THE_END for topic in TOPICS_OF})
    return group


def open_transaction(world):
    producer = world.source.producer(transactional_id=world.unique("slow"), transaction_timeout_ms=900_000)
    producer.init_transactions(LIMIT_SECONDS)
    producer.begin_transaction()
    world.source.write("payments", [world.unique("aborted")], producer=producer)
    return producer


def fall_behind(world):
    """Pauses the mirror, and writes records that it does not copy."""
    world.mirror.insist("pause")
    producer = world.source.producer()

    def copy_is_behind(topic):
        # A fetch that was sent before the pause can still bring records, so one missing record proves nothing.
        world.source.write(topic, [world.unique("missing")], producer=producer)
        lag = sum(end_offsets(world.source, [topic]).values()) - sum(end_offsets(world.target, [topic]).values())
        assert lag >= 5, f"{topic} is {lag} records behind"

    for topic in TOPICS_OF:
        until_passes(copy_is_behind, topic)


def dry_run_warns(world, pattern, *options):
    """`pattern` has to follow the name of each topic that is behind."""
    done = world.mirror.attempt("promote", "--force", "--dry-run", *options)
    assert done.returncode == 0 and all(re.search(topic + pattern, done.stderr) for topic in TOPICS_OF), done.stderr


def offsets_are_lowered(world, group):
    offsets = world.workload.offsets(group, world.model.target)
    assert len(offsets) == len(TOPICS_OF), f"{group.name} has only {offsets}"
    assert_reached(end_offsets(world.target, TOPICS_OF), offsets, f"{group.name} would skip records: the end")
