"""Steps that leave each topic with its owner."""

from dataclasses import dataclass

from .. import acls
from ..model import TOPICS, TOPICS_OF, groups_of
from .step import Step


@dataclass
class Create(Step):
    label = "create"

    @classmethod
    def choices(cls, model):
        return [cls()] if model.services["orders"].state == "absent" else []

    def apply(self, model):
        model.has_mirror = True
        for service in model.services.values():
            service.state = "following"

    def perform(self, world, disturbance):
        options = ["--topics", "|".join(TOPICS), "--forward"]
        world.mirror.order(disturbance, "create", "--from", world.source.addresses, *options)
        if world.model.is_standby:
            world.reverse_mirror.insist("create", "--from", world.target.addresses, *options, "--skip-existing")


@dataclass
class SetForwarding(Step):
    forwards: bool
    label = "set"

    @classmethod
    def choices(cls, model):
        return [cls(not model.forwards)] if model.has_mirror else []

    def apply(self, model):
        model.forwards = self.forwards
        model.are_acls_copied |= model.are_all("following")

    def perform(self, world, disturbance):
        option = "--forward" if self.forwards else "--no-forward"
        world.mirror.order(disturbance, "set", option)
        if world.model.is_standby:
            world.reverse_mirror.insist("set", option)


@dataclass
class Pause(Step):
    label = "pause"

    @classmethod
    def choices(cls, model):
        return [cls()] if model.services_in("following") else []

    def apply(self, model):
        model.is_paused = True

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "pause")


@dataclass
class Resume(Step):
    label = "resume"

    @classmethod
    def choices(cls, model):
        return [cls()] if model.is_paused else []

    def apply(self, model):
        model.is_paused = False

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "resume")


@dataclass
class Verify(Step):
    service: str
    label = "verify"

    @classmethod
    def choices(cls, model):
        return [cls(service) for service in model.services_in("following")]

    def perform(self, world, disturbance):
        world.mirror.order(disturbance, "verify", *TOPICS_OF[self.service])


@dataclass
class MoveGroups(Step):
    """Moves a service's groups to the other cluster, except for Streams, which has to stay where it can write."""

    service: str
    label: str

    @property
    def can_be_disturbed(self):
        return self.label in ("take", "revert --group")

    @classmethod
    def choices(cls, model):
        forth = ["restart groups", "roll groups", "take"]
        back = ["revert --group", "restart groups"] if model.is_standby else ["revert --group"]
        return [
            cls(service, label)
            for service in model.services_in("following")
            for label in (forth if model.services[service].home == model.source else back)
        ]

    def apply(self, model):
        service = model.services[self.service]
        service.home = model.target if service.home == model.source else model.source

    def applications_to_stop(self, before, after):
        return [] if self.label in ("roll groups", "take") else super().applications_to_stop(before, after)

    def perform(self, world, disturbance):
        names = [group.name for group in groups_of(self.service) if group.kind != "streams"]
        if self.label == "take":
            world.mirror.order(disturbance, "take", *names)
        elif self.label == "revert --group":
            world.mirror.order(disturbance, "revert", *(f"--group={name}" for name in names))


@dataclass
class ChangeAcls(Step):
    """Revokes the permissions of one user at the source, and grants some to a new one."""

    revoked_user: str
    new_rule: str
    label: str
    can_be_disturbed = False

    @classmethod
    def choices(cls, model):
        if not model.are_all("following"):
            return []
        return [
            cls(user, rule, "revoke" if grant.cluster == model.source else "revoke a copied ACL")
            for user, grant in model.grants.items()
            for rule in acls.RULES
        ]

    def apply(self, model):
        del model.grants[self.revoked_user]
        model.grant(self.new_rule)
        model.are_acls_copied = False

    def perform(self, world, disturbance):
        acls.revoke(world.source, self.revoked_user)
        acls.create(world.source, acls.of_rule(self.new_rule, world.model.next_user(self.new_rule)))


@dataclass
class KillBroker(Step):
    role: str
    number: int
    can_be_disturbed = False

    @property
    def label(self):
        return f"kill at the {self.role}"

    @classmethod
    def choices(cls, model):
        sizes = {"source": 3 if model.is_standby else 1, "target": 3}
        return [cls(role, number) for role, size in sizes.items() for number in range(size) if model.has_mirror]

    def perform(self, world, disturbance):
        side = world.source if self.role == "source" else world.target
        side.brokers[self.number].kill()
        side.brokers[self.number].start()
