"""Retries a check, and keeps its message."""

from confluent_kafka import KafkaException

from runner.programs import eventually


def until_passes(check, *arguments):
    """Calls `check` until neither an assertion nor a client fails, and returns its result."""
    result = failure = None

    def passes():
        nonlocal result, failure
        try:
            result = check(*arguments)
        except (AssertionError, KafkaException) as error:
            failure = error
            return False
        return True

    try:
        eventually(check.__name__, passes)
    except AssertionError as timeout:
        raise AssertionError(f"{timeout}: {failure}") from None
    return result
