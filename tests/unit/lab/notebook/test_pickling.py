"""What a notebook has defined reaches another process with its code, or is refused."""

import subprocess
import sys

SENDER = """
import dataclasses, functools, sys
from pghc.lab.notebook.pickling import pickled

@functools.lru_cache(maxsize=99)
def fibonacci(n):
    return n if n < 2 else fibonacci(n - 1) + fibonacci(n - 2)

MISSING = sentinel("MISSING", repr="<missing>")

def is_missing(value=MISSING):
    return value is MISSING

class Singleton:
    def __reduce__(self):
        return "ONLY"

    __repr__ = __reduce__

ONLY = Singleton()
sys.stdout.buffer.write(pickled({}))
"""
RECEIVER = "import pickle, sys; f = pickle.load(sys.stdin.buffer); print(f(80), f.cache_info().maxsize)"


def python(code, given=b""):
    return subprocess.run([sys.executable, "-c", code], input=given, capture_output=True, timeout=100)


def test_a_cached_function_arrives_with_a_cache_of_its_own():
    assert python(RECEIVER, python(SENDER.format("fibonacci")).stdout).stdout == b"23416728348467685 99\n"


def test_a_sentinel_is_one_object_wherever_the_copied_code_uses_it():
    receiver = "import pickle, sys; f, it = pickle.load(sys.stdin.buffer); print(f(), f(it), f(None), it)"
    assert (
        python(receiver, python(SENDER.format("(is_missing, MISSING)")).stdout).stdout == b"True True False <missing>\n"
    )


def test_a_sentinel_of_a_library_stays_the_one_of_that_library():
    receiver = "import dataclasses, pickle, sys; print(pickle.load(sys.stdin.buffer) is dataclasses.MISSING)"
    assert python(receiver, python(SENDER.format("dataclasses.MISSING")).stdout).stdout == b"True\n"


def test_another_object_that_pickle_would_send_only_by_its_name_is_refused():
    assert b"ONLY exists only in this process" in python(SENDER.format("ONLY")).stderr
