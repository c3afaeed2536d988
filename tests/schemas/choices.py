"""Makes two similar schemas from one generator."""

import random
from collections.abc import Sequence


class Choices:
    """Seeded choices. With `change`, this share of them is drawn again, and the others stay the same."""

    def __init__(self, seed: int, change: float = 0) -> None:
        self._original = random.Random(seed)
        self._changes = random.Random(seed + 2**64) if change else None
        self._change = change

    def pick[Option](self, options: Sequence[Option]) -> Option:
        return options[int(self._draw() * len(options))]

    def chance(self, probability: float) -> bool:
        return self._draw() < probability

    def some[Option](self, options: Sequence[Option], probability: float) -> list[Option]:
        return [option for option in options if self.chance(probability)]

    def part(self) -> Choices:
        """Returns the choices for a part of a schema, so that a change in it leaves the other parts alone."""
        return Choices(self._original.getrandbits(64), self._change)

    def _draw(self) -> float:
        number = self._original.random()
        if self._changes and self._changes.random() < self._change:
            return self._changes.random()
        return number
