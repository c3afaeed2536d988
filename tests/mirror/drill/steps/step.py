"""The interface of all steps."""

from ..model import APPLICATIONS


class Step:
    """A step has one outcome, however it is disturbed. Only `perform` uses the clusters."""

    # The step's name in the goals of a test.
    label: str
    # Whether `perform` uses its disturbance.
    can_be_disturbed = True

    @classmethod
    def choices(cls, model):
        """The steps of this class that are possible now."""
        raise NotImplementedError

    def apply(self, model):
        """Records the outcome in the model."""

    def applications_to_stop(self, before, after):
        """The applications that are down during the step: by default those that change their cluster."""
        return [
            application
            for application in APPLICATIONS
            if before.cluster_of(application) != after.cluster_of(application)
        ]

    def perform(self, world, disturbance):
        raise NotImplementedError
