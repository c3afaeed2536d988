"""What the operator can do. `step` has the interface."""

from .failover import Force
from .following import ChangeAcls, Create, KillBroker, MoveGroups, Pause, Resume, SetForwarding, Verify
from .promoting import Delete, FailedPromotion, FenceAgain, Promote, StrayWrite, Switch, Unfence, UnfenceWithoutKlamm
from .returning import FailedRevert, Resync, ResyncOldPrimary, Revert, RevertTranslated

STEPS = [
    *[Create, SetForwarding, Pause, Resume, Verify, MoveGroups, ChangeAcls, KillBroker],
    *[Promote, FailedPromotion, Switch, Force, Unfence, FenceAgain, StrayWrite, Delete, UnfenceWithoutKlamm],
    *[Revert, RevertTranslated, FailedRevert, Resync, ResyncOldPrimary],
]
