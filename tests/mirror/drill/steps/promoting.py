"""Planned promotions, and what happens to their fences."""

from dataclasses import dataclass

from runner.programs import binary, eventually, run

from ..invariants import source_has_only_this_fence
from ..model import TOPICS_OF, Service, groups_of
from ..waiting import until_passes
from .step import Step


@dataclass
class Promote(Step):
    service: str
    fence: str

    @property
    def label(self):
        return f"promote --fence {self.fence}"

    @classmethod
    def choices(cls, model):
        return [cls(service, fence) for service in model.services_in("following") for fence in ["size", "acl", "none"]]

    def apply(self, model):
        model.services[self.service] = Service("promoted", self.fence, home=model.target)
        model.are_acls_copied = True

    def perform(self, world, disturbance):
        words = [*TOPICS_OF[self.service], "--fence", self.fence, "--quiet", "1s"]
        # The disturbance should hit a promotion, not a refusal.
        world.mirror.insist("promote", *words, "--dry-run")
        world.mirror.order(disturbance, "promote", *words)


@dataclass
class FailedPromotion(Step):
    """A promotion begins although producers are running, and runs out of time."""

    service: str
    fence: str
    label = "failed promotion"
    can_be_disturbed = False

    @classmethod
    def choices(cls, model):
        return [cls(service, fence) for service in model.services_in("following") for fence in ["size", "acl"]]

    def applications_to_stop(self, before, after):
        return [group for group in groups_of(self.service) if before.cluster_of(group) == before.source]

    def perform(self, world, disturbance):
        words = [*TOPICS_OF[self.service], "--fence", self.fence, "--quiet", "0s", "--hold", "1ms"]
        eventually(
            "a promotion begins, and fails",
            lambda: "promote has failed" in world.mirror.expect_failure("promote", *words),
        )


@dataclass
class Switch(Step):
    to: str

    @property
    def label(self):
        return f"switch to {self.to}"

    @classmethod
    def choices(cls, model):
        return [cls(model.target)] if model.is_standby and model.are_all("following") else []

    def apply(self, model):
        model.swap_roles()
        model.are_acls_copied = True

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "promote", "--fence", "switch")


@dataclass
class Unfence(Step):
    service: str
    label = "unfence"

    @classmethod
    def choices(cls, model):
        return [cls(service) for service in model.services_in("promoted") if model.services[service].fence != "none"]

    def apply(self, model):
        model.services[self.service].fence = "none"

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "unfence", *TOPICS_OF[self.service])


@dataclass
class FenceAgain(Step):
    service: str
    label = "fence again"

    @classmethod
    def choices(cls, model):
        return [cls(service) for service in model.services_in("promoted") if model.services[service].fence == "none"]

    def apply(self, model):
        model.services[self.service].fence = "size"

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "promote", *TOPICS_OF[self.service], "--force", "--fence", "size")


@dataclass
class StrayWrite(Step):
    """A forgotten producer writes to the open source of a promoted topic."""

    service: str
    label = "stray write"
    can_be_disturbed = False

    @classmethod
    def choices(cls, model):
        return [cls(service) for service in model.services_in("promoted") if model.services[service].fence == "none"]

    def apply(self, model):
        model.services[self.service].has_diverged = True

    def perform(self, world, disturbance):
        world.source.write(self.service, [world.unique("stray")])


@dataclass
class Delete(Step):
    label = "delete"

    @classmethod
    def choices(cls, model):
        return [cls()] if model.are_all("promoted") else []

    def apply(self, model):
        model.has_mirror = False

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "delete")


@dataclass
class UnfenceWithoutKlamm(Step):
    """Lifts the fences that a deleted mirror has left. Only the source still knows its former settings."""

    label = "unfence --from"
    can_be_disturbed = False

    @classmethod
    def choices(cls, model):
        is_fenced = any(service.fence != "none" for service in model.services.values())
        return [cls()] if is_fenced and not model.has_mirror else []

    def apply(self, model):
        for service in model.services.values():
            service.fence = "none"

    def perform(self, world, disturbance):
        run(binary(), "mirror", "unfence", "--from", world.source.addresses, "--topics", ".*")
        for service in TOPICS_OF:
            until_passes(source_has_only_this_fence, world, service, "none")
            world.source.write(service, [world.unique("unfenced")])
