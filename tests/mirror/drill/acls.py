"""Grants, revokes and evaluates permissions.

A mirror may rewrite a wildcard as one ACL per topic. So the checks compare what users may read, not lists of ACLs.
"""

from confluent_kafka.admin import AclBinding, AclBindingFilter, AclOperation, AclPermissionType, ResourcePatternType

from .waiting import until_passes

# The ACLs of each rule, as resource type, name, pattern type and permission.
RULES = {
    "topic": [("topic", "orders", "literal", "allow")],
    "group": [("group", "billing", "literal", "allow")],
    "prefix": [("topic", "orders", "prefixed", "allow")],
    "wildcard": [("topic", "*", "literal", "allow")],
    # The denial comes first, so that the user can never read `payments`.
    "exception": [("topic", "pay", "prefixed", "deny"), ("topic", "*", "literal", "allow")],
}

# The applications and the mirror are not super users, because the ACL fence would not stop them.
FOR_APPLICATIONS = [
    AclBinding(kind, "*", "literal", "User:ANONYMOUS", "*", "all", "allow") for kind in ["topic", "group"]
]


def of_rule(rule, user):
    return [
        AclBinding(kind, name, pattern, f"User:{user}", "*", "read", permission)
        for kind, name, pattern, permission in RULES[rule]
    ]


def fence(topic):
    return AclBinding("topic", topic, "literal", "User:*", "*", "write", "deny")


def create(side, bindings):
    until_passes(lambda: [created.result() for created in side.admin.create_acls(bindings).values()])


def revoke(side, user):
    until_passes(lambda: [deleted.result() for deleted in side.admin.delete_acls([_filter(f"User:{user}")]).values()])


def describe(side):
    return set(until_passes(lambda: side.admin.describe_acls(_filter(None), request_timeout=10).result()))


def readers(bindings, kind, name):
    """The users whom these ACLs grant Read on a topic or group."""
    matching = [acl for acl in bindings if acl.operation == AclOperation.READ and _covers(acl, kind, name)]
    denied = {acl.principal for acl in matching if acl.permission_type == AclPermissionType.DENY}
    return {acl.principal for acl in matching} - denied


def _covers(acl, kind, name):
    if acl.restype.name.lower() != kind:
        return False
    if acl.resource_pattern_type == ResourcePatternType.PREFIXED:
        return name.startswith(acl.name)
    return acl.name in (name, "*")


def _filter(principal):
    return AclBindingFilter("any", None, "any", principal, None, "any", "any")
