"""Steps that make a promoted topic a mirror again."""

from dataclasses import dataclass

from runner.programs import eventually

from ..invariants import some_of
from ..model import APPLICATIONS, TOPICS, TOPICS_OF, Service
from ..waiting import until_passes
from ..world import committed_values
from .step import Step


def revertible(model):
    return [service for service in model.services_in("promoted") if not model.services[service].has_diverged]


@dataclass
class Revert(Step):
    """Only `orders` can return with the same offsets, because `payments` has transactions."""

    label = "revert"

    @classmethod
    def choices(cls, model):
        return [cls()] if "orders" in revertible(model) else []

    def apply(self, model):
        model.services["orders"] = Service("following", home=model.target)

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "revert", "orders")


@dataclass
class RevertTranslated(Step):
    label = "revert --translate"

    @classmethod
    def choices(cls, model):
        return [cls()] if "payments" in revertible(model) else []

    def apply(self, model):
        model.services["payments"] = Service("stopped", home=model.source)

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "revert", *TOPICS_OF["payments"], "--translate")


@dataclass
class FailedRevert(Step):
    """A revert meets a transaction. The source's fence then has to be as it was."""

    label = "failed revert"
    can_be_disturbed = False

    @classmethod
    def choices(cls, model):
        return [cls()] if "payments" in revertible(model) else []

    def perform(self, world, disturbance):
        eventually(
            "the revert asks for --translate",
            lambda: "--translate" in world.mirror.expect_failure("revert", *TOPICS_OF["payments"]),
        )


@dataclass
class Resync(Step):
    """Gives up the target's records, and copies the source again."""

    service: str
    label = "resync"

    @classmethod
    def choices(cls, model):
        unfenced = [service for service in model.services_in("promoted") if model.services[service].fence == "none"]
        return [cls(service) for service in model.services_in("stopped") + unfenced]

    def apply(self, model):
        model.services[self.service] = Service("following", home=model.source)

    def applications_to_stop(self, before, after):
        return [
            application
            for application in APPLICATIONS
            if before.cluster_of(application) == before.target and application.topic == self.service
        ]

    def perform(self, world, disturbance):
        surplus = committed_values(world.target, self.service) - committed_values(world.source, self.service)
        world.mirror.order(disturbance, "resync", *TOPICS_OF[self.service], "--execute")
        until_passes(values_are_saved, world.target, self.service, surplus)
        world.abandoned |= surplus


@dataclass
class ResyncOldPrimary(Step):
    """After a failover, the old primary becomes the standby."""

    label = "resync the old primary"

    @classmethod
    def choices(cls, model):
        have_diverged = all(service.has_diverged for service in model.services.values())
        return [cls()] if model.is_standby and model.are_all("promoted") and have_diverged else []

    def apply(self, model):
        model.swap_roles()
        for name in model.services:
            model.services[name] = Service("following", home=model.source)

    def perform(self, world, disturbance):
        surplus = {
            topic: committed_values(world.source, topic) - committed_values(world.target, topic) for topic in TOPICS_OF
        }
        world.reverse_mirror.order(disturbance, "resync", *TOPICS, "--execute")
        for topic, values in surplus.items():
            until_passes(values_are_saved, world.source, topic, values)


def values_are_saved(side, topic, values):
    if values:
        lost = values - set(side.values(f"{topic}.unmirrored"))
        assert not lost, f"{topic}.unmirrored lacks {some_of(lost)}"
