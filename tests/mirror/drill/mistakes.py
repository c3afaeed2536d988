"""Commands in the wrong order. The model ignores them, so the invariants fail if one has an effect."""

from typing import NamedTuple

from .model import groups_of

# The kinds of groups that have members in the home of their service.
MEMBER_KINDS = ["classic", "consumer", "share"]


class Mistake(NamedTuple):
    # Without the mirror's name.
    command: str
    # Otherwise the command may also succeed by doing nothing.
    must_fail: bool

    def make(self, world):
        run = world.mirror.expect_failure if self.must_fail else world.mirror.attempt
        run(*self.command.split())


def choices(model):
    """The mistakes that are possible while all applications run where the model has them."""
    if not model.has_mirror:
        return [Mistake(command, must_fail=True) for command in ["promote", "revert", "resume", "unfence", "delete"]]
    refused = ["take nobody", "promote --force --fence switch"] if model.are_all("following") else []
    harmless = ["pause" if model.is_paused else "resume"]
    for name, service in model.services.items():
        harmless.append(f"resync {name}")
        if service.home == model.target:
            refused += [f"revert --group {group.name}" for group in groups_of(name) if group.kind in MEMBER_KINDS]
        if service.state != "promoted":
            refused.append("delete")
            harmless += [f"revert {name}", f"revert {name} --translate", f"unfence {name}"]
            if service.home == model.source or model.is_paused:
                refused.append(f"promote {name}")
            continue
        harmless.append(f"promote {name}")
        if service.fence == "size":
            refused.append(f"resync {name} --execute")
        if service.has_diverged:
            refused.append(f"verify {name}")
    return [Mistake(command, must_fail=command in refused) for command in refused + harmless]
