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


def rounds(seconds):
    """Yields until the time is over. The pauses grow, because polling slows down what it waits for."""
    start = time.monotonic()
    yield
    while (waited := time.monotonic() - start) <= seconds:
        time.sleep(min(0.2 + waited / 4, 1))
        yield


def wait_for(what, condition):
    """Returns the first true result of `condition`."""
    for _ in rounds(PATIENCE_SECONDS):
        if result := condition():
            return result
    raise Failure(f"timed out waiting for {what}")


def eventually(read, wanted, seconds=PATIENCE_SECONDS / 4):
    """Waits until `read` returns `wanted`. A failure shows the last value."""
    for _ in rounds(seconds):
        if (actual := read()) == wanted:
            return
    raise Failure(f"expected {wanted!r}, got {actual!r}")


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
