"""The choice of the next caller in the line of a BatchWriter."""

import pytest

from pghc.core._guards.line import Place, WaitingLine


def line_of(*waited, next_turn_is_long=False):
    """A line with a timeout of 100 s, and its places, which have waited for so many seconds."""
    line, places = WaitingLine(100, lambda: next_turn_is_long, pytest.fail), []
    for seconds in waited:
        places.append(place := Place())
        place.came -= seconds
        line.join(place)
    return line, places


@pytest.mark.parametrize(
    ("waited", "next_turn_is_long", "chosen"),
    [
        ((30, 20, 10), False, 30),
        ((30, 20, 10), True, 30),
        ((90, 20, 10), False, 20),
        ((90, 20, 10), True, 10),
        ((90, 80, 70), False, 70),
    ],
)
def test_the_first_is_next_unless_half_its_time_is_over(waited, next_turn_is_long, chosen):
    line, (running, *waiting) = line_of(95, *waited, next_turn_is_long=next_turn_is_long)
    line.leave(running)
    assert [seconds for seconds, place in zip(waited, waiting, strict=True) if place.turn.is_set()] == [chosen]


def test_leaving_without_the_turn_or_a_second_time_gives_nobody_a_turn():
    line, (running, second, third) = line_of(90, 20, 10)
    line.leave(second)
    assert not third.turn.is_set()
    line.leave(running)
    line.leave(third)
    line.leave(third, if_last=(tidying := Place()))
    assert not tidying.turn.is_set()
