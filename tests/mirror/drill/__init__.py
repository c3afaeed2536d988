"""A drill plays the operator of a mirror while applications work, and checks the invariants after each step.

In reading order:

    model        what the operator has ordered, and where each application therefore runs
    steps        what the operator can do: when it is possible, how it changes the model, and its commands
    mistakes     commands in the wrong order, which must change nothing
    plan         turns a seed into steps, without any cluster
    running      performs a plan
    invariants   compares the clusters with the model
    world        the two clusters
    commands     runs `klamm mirror`, and interrupts it
    workload     starts and stops the applications
    acls         grants, revokes and evaluates permissions
    waiting      retries a check
"""
