"""Performs the plans of a test, each with new clusters."""

import copy
import os

from testbed import Testbed

from . import invariants, plan
from .commands import Disturbance
from .world import World


def run_drills(*, is_standby, goals):
    """`goals` are the labels of steps that have to succeed with each seed."""
    first = int(os.environ.get("SEED", "1"))
    seeds = range(first, first + int(os.environ.get("SEEDS", "1")))
    step_count = 0
    for seed in seeds:
        turns = _run_drill(f"SEED={seed}", is_standby, plan.draw(seed, is_standby, goals))
        missed = set(goals) - {turn.step.label for turn in turns}
        assert not missed, f"SEED={seed} has not reached {missed}"
        step_count += len(turns)
    return f"{step_count} steps with SEED={first} SEEDS={len(seeds)}"


def run_steps(*steps, is_standby):
    """Performs steps that have once shown a fault. A seed would give other steps after each change of the model."""
    _run_drill("the drill", is_standby, [plan.Turn(None, step, Disturbance()) for step in steps])


def _run_drill(name, is_standby, turns):
    """Returns the turns that were performed."""
    begun = []
    try:
        with Testbed() as bed:
            world = World(bed, plan.first_model(is_standby))
            invariants.check_all(world)
            for turn in turns:
                begun.append(turn)
                world.log(f"step {len(begun)}: {turn}")
                _perform(world, turn)
                world.log("checking the invariants")
                invariants.check_all(world)
    except Exception as error:
        error.add_note(f"{name} has failed in the last of these steps; operator.log has the commands' output")
        for number, turn in enumerate(begun, 1):
            error.add_note(f"{number:3}. {turn}")
        raise
    return begun


def _perform(world, turn):
    if turn.mistake:
        turn.mistake.make(world)
    after = copy.deepcopy(world.model)
    turn.step.apply(after)
    world.workload.stop(turn.step.applications_to_stop(world.model, after))
    turn.step.perform(world, turn.disturbance)
    world.model = after
    world.workload.arrange(after)
