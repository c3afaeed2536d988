"""What the operator has ordered. The model never asks a cluster, so a fault of Klamm cannot change it."""

from dataclasses import dataclass, field
from typing import NamedTuple

# A service's topics change sides together. Each service has the name of its first topic.
TOPICS_OF = {
    "orders": ["orders"],
    "payments": ["payments", "totals-counts-repartition", "totals-counts-changelog"],
}
TOPICS = [topic for topics in TOPICS_OF.values() for topic in topics]
PARTITIONS = 2


class Application(NamedTuple):
    # Also its group id or transactional id.
    name: str
    kind: str
    topic: str


PRODUCERS = [Application("shop", "plain", "orders"), Application("checkout", "transactional", "payments")]
GROUPS = [
    Application("billing", "classic", "orders"),
    Application("packing", "share", "orders"),
    Application("export", "assign", "orders"),
    Application("ledger", "consumer", "payments"),
    Application("receipts", "share", "payments"),
    Application("totals", "streams", "payments"),
]
APPLICATIONS = PRODUCERS + GROUPS


def groups_of(service):
    return [group for group in GROUPS if group.topic == service]


@dataclass
class Service:
    # The state of its topics at the target: absent, following, promoted, or stopped after `revert --translate`.
    state: str = "absent"
    # The fence at the source: none, size or acl.
    fence: str = "none"
    # Whether each side has records that the other lacks.
    has_diverged: bool = False
    # The cluster of its consumers.
    home: str = "west"


class Grant(NamedTuple):
    # A key of `acls.RULES`.
    rule: str
    # The cluster in which it was granted.
    cluster: str


@dataclass
class Model:
    # Whether both clusters are Klamm, and mirror each other. Otherwise `west` is Apache Kafka.
    is_standby: bool
    # A mirror has the name of its source.
    source: str = "west"
    target: str = "east"
    has_mirror: bool = False
    is_paused: bool = False
    forwards: bool = True
    services: dict[str, Service] = field(default_factory=lambda: {name: Service() for name in TOPICS_OF})
    # By user. Each grant has a user of its own.
    grants: dict[str, Grant] = field(default_factory=dict)
    user_count: int = 0
    # False from a change of ACLs until a command that copies them. Waiting for the periodic copy would take 30 s.
    are_acls_copied: bool = True

    @property
    def is_active(self):
        return self.has_mirror and not self.is_paused

    def services_in(self, state):
        """The services in this state, if the mirror is active."""
        return [name for name, service in self.services.items() if self.is_active and service.state == state]

    def are_all(self, state):
        return len(self.services_in(state)) == len(self.services)

    def owner(self, service):
        """The cluster that appends the service's records."""
        return self.target if self.services[service].state == "promoted" else self.source

    def cluster_of(self, application):
        service = self.services[application.topic]
        if application.kind == "plain" and self.forwards and application.topic in self.services_in("following"):
            # With forwarding, this producer keeps running through promotions, reverts and switches.
            return "east"
        if application in PRODUCERS or application.kind == "streams":
            return self.owner(application.topic)
        return service.home

    def next_user(self, rule):
        return f"{rule}-{self.user_count}"

    def grant(self, rule):
        self.grants[self.next_user(rule)] = Grant(rule, self.source)
        self.user_count += 1

    def swap_roles(self):
        self.source, self.target = self.target, self.source
