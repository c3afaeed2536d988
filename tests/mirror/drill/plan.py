"""Turns a seed into steps. No cluster is involved, so a seed gives the same steps on every machine."""

import random
from typing import NamedTuple

from . import acls, mistakes
from .commands import DISTURBANCES, Disturbance
from .model import Model
from .steps import STEPS
from .steps.step import Step

WALKS_MAX = 100_000
# How much more likely a step is while its label is an open goal.
GOAL_WEIGHT = 10
# The steps that a plan may have besides those for its goals.
DETOURS_MAX = 4
# Commands take from a few milliseconds to about a second.
KILL_DELAYS_SECONDS = [0.02, 0.05, 0.1, 0.2, 0.4]


class Turn(NamedTuple):
    # Made before the step.
    mistake: mistakes.Mistake | None
    step: Step
    disturbance: Disturbance

    def __str__(self):
        mistake = f", after the mistake `{self.mistake.command}`" if self.mistake else ""
        return f"{self.step}, {self.disturbance.kind}{mistake}"

    def labels(self):
        return {self.step.label, self.disturbance.kind}


def first_model(is_standby):
    model = Model(is_standby)
    for rule in acls.RULES:
        model.grant(rule)
    return model


def draw(seed, is_standby, goals):
    """Takes random walks through the model until one has all goals, and each kind of disturbance."""
    generator = random.Random(seed)
    for _ in range(WALKS_MAX):
        model = first_model(is_standby)
        open_goals = {*goals, *DISTURBANCES}
        turns = []
        while len(turns) < len(goals) + DETOURS_MAX and (turn := _next_turn(generator, model, open_goals)):
            turn.step.apply(model)
            open_goals -= turn.labels()
            turns.append(turn)
        # The last change of ACLs has to be checked too.
        if not open_goals and model.are_acls_copied:
            return turns
    raise AssertionError(f"no plan reaches {goals}")


def _next_turn(generator, model, open_goals):
    possible = [step for kind in STEPS for step in kind.choices(model)]
    if not possible:
        return None
    # The label is drawn first, so that a step with many variants is not more likely than others.
    labels = sorted({step.label for step in possible})
    (label,) = generator.choices(labels, [GOAL_WEIGHT if label in open_goals else 1 for label in labels])
    step = generator.choice([step for step in possible if step.label == label])
    disturbance = Disturbance()
    if step.can_be_disturbed:
        kind = generator.choice(["undisturbed", *DISTURBANCES])
        disturbance = Disturbance(kind, generator.choice(KILL_DELAYS_SECONDS))
    return Turn(generator.choice(mistakes.choices(model)), step, disturbance)
