"""Generates Avro schemas. They have few names, so that these meet, and some schemas are invalid."""

from typing import Any

from choices import Choices

# Each primitive type with some defaults.
PRIMITIVES: dict[str, list[Any]] = {
    "null": [None],
    "boolean": [True],
    "int": [0, -(2**31)],
    "long": [1, 2**63 - 1],
    "float": [0, 1.5, "NaN", "1.25f"],
    "double": [0.0, 1e7, 1.25e-4, 0.1 + 0.2, "-Infinity"],
    "bytes": ["", "\xff\x00"],
    "string": ["", 'a "b"\\/\n\x1f\x7f\u20ac\U0001f600'],
}
VALUES = [*(value for values in PRIMITIVES.values() for value in values), [], {}, {"z": [1, None], "a": {"b": 2.0}}]
LOGICAL_TYPES = [
    {"logicalType": "timestamp-millis"},
    {"logicalType": "date"},
    {"logicalType": "uuid"},
    {"scale": 2, "logicalType": "decimal", "precision": 4},
]
NAMES = ["A", "B", "C", "D", "E", "F", "G", "record"]
NAMESPACES = ["n", "m", "n.sub", ""]
FIELDS = ["a", "b", "c", "d", "e"]
# Each schema references this one.
SHARED = {"type": "enum", "name": "lib.Shared", "symbols": ["X", "Y"]}


class Generator:
    """Generates one schema."""

    def __init__(self) -> None:
        self._names = ["lib.Shared"]

    def any_type(self, choices: Choices, depth: int = 0, namespace: str = "") -> Any:
        parts = [choices.part() for _ in range(3)]
        count = choices.pick([0, 0, 0, 0, 1, 2, 3])
        branches = [self._branch(part, depth, namespace) for part in parts[: max(count, 1)]]
        if count == 0:
            return branches[0]
        union = choices.pick([branches, ["null", *branches], [*branches, "null"]])
        return union if choices.chance(0.05) else list({_label(branch): branch for branch in union}.values())

    def _branch(self, choices: Choices, depth: int, namespace: str) -> Any:
        content, extras = choices.part(), choices.part()
        nested = ["array", "map", *["record"] * (20 if depth == 0 else 3)] if depth < 3 else []
        kind = choices.pick([*PRIMITIVES, "enum", "enum", "fixed", "name", "name", *nested])
        if kind == "name":
            # A name from the second list may be defined later, or never.
            name = content.pick(self._names if content.chance(0.9) else NAMES)
            return content.pick([name, name.removeprefix(f"{namespace}."), {"type": name}, SHARED])
        schema: dict[str, Any] = {"type": kind}
        if kind in PRIMITIVES and content.chance(0.7):
            return kind
        if kind in ("record", "enum", "fixed"):
            namespace = self._declare(schema, choices, namespace)
        if kind == "record":
            parts = {name: content.part() for name in FIELDS}
            names = content.some(FIELDS, 0.5 if depth == 0 else 0.3)
            schema["fields"] = [self._field(name, parts[name], depth, namespace) for name in names]
            schema["type"] = "error" if content.chance(0.05) else kind
        elif kind == "enum":
            schema["symbols"] = content.some("X", 0.98) + content.some("YZ", 0.5)
            schema |= content.pick([{}, {}, {"default": "X"}])
        elif kind == "fixed":
            schema["size"] = content.pick([0, 4, 16])
        elif kind in ("array", "map"):
            schema["items" if kind == "array" else "values"] = self.any_type(content, depth + 1, namespace)
        logical_type = extras.pick(LOGICAL_TYPES)
        return _with_extras(schema | logical_type if extras.chance(0.2) else schema, extras)

    def _declare(self, schema: dict[str, Any], choices: Choices, enclosing: str) -> str:
        """Gives a type its name and aliases, and returns its namespace."""
        name = choices.pick(NAMES)
        namespace = choices.pick([enclosing, enclosing, *NAMESPACES])
        if choices.chance(0.9) and f"{namespace}.{name}".lstrip(".") in self._names:
            name += str(len(self._names))
        full_name = f"{namespace}.{name}".lstrip(".")
        spellings = [{"name": name, "namespace": namespace}, {"name": full_name, "namespace": namespace and "unused"}]
        schema |= choices.pick([*spellings, {"name": name} if namespace == enclosing else spellings[0]])
        if choices.chance(0.3):
            schema["aliases"] = [choices.pick(["", "", "n.", "."]) + alias for alias in choices.some(NAMES, 0.3)]
        self._names.append(full_name)
        return namespace

    def _field(self, name: str, choices: Choices, depth: int, namespace: str) -> dict[str, Any]:
        field = {"name": name, "type": self.any_type(choices.part(), depth + 1, namespace)}
        optional = {
            "default": _default(field["type"], choices.part()),
            "order": choices.pick(["ascending", "DESCENDING", "ignore"]),
            "aliases": [choices.pick([*FIELDS, "f", "g", "h"])],
        }
        for key, probability in [("default", 0.4), ("order", 0.1), ("aliases", 0.1)]:
            if choices.chance(probability):
                field[key] = optional[key]
        return _with_extras(field, choices)


def _label(schema: Any) -> str:
    """Returns what a union must not have twice."""
    return str(schema.get("name", schema["type"])) if isinstance(schema, dict) else schema


def _default(schema: Any, choices: Choices) -> Any:
    if choices.chance(0.02):
        return choices.pick(VALUES)
    if isinstance(schema, list):
        return _default(choices.pick(schema), choices)
    members = schema if isinstance(schema, dict) else {"type": schema}
    if "items" in members:
        return choices.pick([[], [_default(members["items"], choices)]])
    if "values" in members:
        return choices.pick([{}, {"key": _default(members["values"], choices)}])
    if "fields" in members:
        fields = [field for field in members["fields"] if "default" not in field]
        return {field.get("name", ""): _default(field.get("type"), choices) for field in fields}
    return choices.pick(PRIMITIVES.get(str(members.get("type")), ["X"]))


def _with_extras(members: dict[str, Any], choices: Choices) -> dict[str, Any]:
    """Adds properties and changes the order. Rarely, it damages a member."""
    choices = choices.part()
    members |= {key: choices.pick(VALUES) for key in choices.some(["doc", "z", "connect.name"], 0.1)}
    if choices.chance(0.005) and (key := choices.pick(list(members))) != "fields":
        members[key] = choices.pick([None, 1, -1, "a-b"])
    return dict(sorted(members.items(), key=lambda _: choices.pick(range(3))))
