"""Runs programs and waits for conditions, always with a time limit."""

import fcntl
import os
import subprocess
import time
from contextlib import contextmanager, suppress
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[3]
# Far above what any step takes. It only ends a hang.
PATIENCE_SECONDS = 180


class Failure(AssertionError):
    """A program failed, or a condition did not become true in time."""


def wait_for(what, condition):
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise Failure(f"timed out waiting for {what}")
        time.sleep(0.5)
    return result


def eventually(read, wanted):
    """Waits until `read` returns `wanted`. A failure shows the last value."""
    deadline = time.monotonic() + PATIENCE_SECONDS / 4
    while (actual := read()) != wanted:
        if time.monotonic() > deadline:
            raise Failure(f"expected {wanted!r}, got {actual!r}")
        time.sleep(0.2)


def run(*command, ok=True, stdin="", cwd=None, timeout=3 * PATIENCE_SECONDS, **variables):
    """Returns the finished process, with both outputs in `text`. `ok` is the expected success, or None for either."""
    done = subprocess.run(
        list(map(str, command)),
        env=os.environ | {name: str(value) for name, value in variables.items()},
        cwd=cwd,
        input=stdin,
        capture_output=True,
        text=True,
        errors="replace",
        timeout=timeout,
        check=False,
    )
    done.text = done.stdout + done.stderr
    if ok not in (None, done.returncode == 0):
        raise Failure(f"{' '.join(done.args)} exited with {done.returncode}:\n{done.text}")
    return done


def execute(*command, **options):
    """The standard output of a program that must succeed."""
    return run(*command, **options).stdout


def send(number, processes):
    for process in processes:
        with suppress(ProcessLookupError):
            os.kill(process, number)


@contextmanager
def locked(path):
    """Holds a lock on the file, if it exists."""
    if not path.exists():
        yield
        return
    with path.open() as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield
