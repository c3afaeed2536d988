"""A reader's terminal: bash in a stand-in for the repository, with its own network and processes.

The page can therefore use fixed ports, and all that it starts ends with the shell. The network has only loopback, so
the page's downloads have to be in a cache.
"""

import contextlib
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from page import EXAMPLES, PAGE, Step
from runner.programs import Skipped, attempt, binary, environment, eventually, need
from runner.suite import scratch

UNSHARE = ["unshare", "--map-current-user", "--keep-caps", "--net", "--pid", "--kill-child"]

# Only a failure takes this long, even if a busy machine has to compile the Go client.
BLOCK_LIMIT_SECONDS = 600

# The exit code of `wait` is that of a process which the page has stopped on purpose. Only DuckDB gets another home
# directory, because Maven and Go have their caches in the real one.
PROLOGUE = """
set -o pipefail -o errtrace
trap 'code=$?; [[ $BASH_COMMAND == wait* ]] || echo "FAILED with $code: $BASH_COMMAND"' ERR
ip link set lo up
venv/bin/duckdb() { HOME=$DUCKDB_HOME command venv/bin/duckdb "$@"; }
"""

# Colours, and bash's notice that a background job was killed, which it prints at some later time.
NOISE = re.compile(r"\x1b\[[\d;]*m|^.*: line \d+: +\d+ Killed .*$", re.MULTILINE)


class Terminal:
    def __init__(self, shell: subprocess.Popen[str], folder: Path) -> None:
        self._shell = shell
        self._folder = folder

    def follow(self, step: Step) -> None:
        """Runs the commands of a step, and checks their output."""
        script, output, done = (self._folder / name for name in ["commands", "output", "done"])
        script.write_text(step.commands)

        def printed() -> str:
            return NOISE.sub("", output.read_text(errors="replace"))

        def works() -> bool:
            done.unlink(missing_ok=True)
            # With a file of their own, wrong commands cannot swallow the next ones.
            print(f"source '{script}' < /dev/null &> '{output}'; : > '{done}'", file=self._shell.stdin, flush=True)
            eventually("the commands end", lambda: done.exists() or self._shell.poll() is not None, BLOCK_LIMIT_SECONDS)
            assert done.exists(), "the shell has ended"
            return "FAILED with" not in printed() and step.shows(printed())

        try:
            has_worked = eventually("the output is as shown", works) if step.is_repeated else works()
            assert has_worked, "a command failed, or the output differs"
        except AssertionError as error:
            details = f"{step.commands}--- shown\n{step.output}--- printed\n{printed()}"
            raise AssertionError(f"{PAGE.name}:{step.line}: {error}\n{details}") from None


@contextlib.contextmanager
def opened(**variables: object) -> Iterator[Terminal]:
    """Starts the shell with these variables. An exception in the block gets the ends of the brokers' logs."""
    for program in ["ip", "setpriv"]:
        need(program)
    if attempt(*UNSHARE, "ip", "link", "set", "lo", "up").returncode != 0:
        raise Skipped("needs user namespaces: allow them, or run the same command as root")
    folder = scratch()
    repository = folder / "repository"
    shutil.copytree(EXAMPLES, repository / "docs/examples")
    (repository / "target/release").mkdir(parents=True)
    (repository / "target/release/klamm").symlink_to(binary())
    words, env = ["setpriv", "--pdeathsig", "KILL", *UNSHARE, "bash"], environment(**variables)
    quiet = subprocess.DEVNULL
    with subprocess.Popen(
        words, stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, text=True, cwd=repository, env=env
    ) as shell:
        try:
            terminal = Terminal(shell, folder)
            terminal.follow(Step(0, "", PROLOGUE, is_repeated=False))
            yield terminal
        except Exception as error:
            for log in sorted(repository.glob("target/tutorial/*.log")):
                error.add_note(f"--- {log.name}\n{log.read_text()[-1500:]}")
            raise
        finally:
            shell.kill()
