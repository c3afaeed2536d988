"""Evaluates the part of IAM's policy language that the templates use."""

import fnmatch


def allows(statements, action, resource, context):
    """Whether a statement allows the request. `context` has the values of the condition keys."""
    return any(
        statement["Effect"] == "Allow"
        and action in listed(statement["Action"])
        and any(fnmatch.fnmatchcase(resource, pattern) for pattern in listed(statement["Resource"]))
        and all(
            holds(operator, context.get(key), listed(wanted))
            for operator, keys in statement.get("Condition", {}).items()
            for key, wanted in keys.items()
        )
        for statement in statements
    )


def holds(operator, value, wanted):
    if operator == "ForAllValues:StringEquals":
        return all(each in wanted for each in value or [])
    if operator == "StringLike":
        return any(fnmatch.fnmatchcase(value, pattern) for pattern in wanted)
    assert operator in {"StringEquals", "Bool"}, operator
    return value in wanted


def listed(value):
    return value if isinstance(value, list) else [value]
