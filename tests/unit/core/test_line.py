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
        ((30, 20, 10), True, 30),
        ((90, 20, 10), False, 90),
        ((90, 20, 10), True, 20),
        ((99.5, 90, 10), False, 90),
        ((90, 85, 80), True, 80),
    ],
)
def test_the_first_is_next_unless_its_time_is_too_short_for_such_a_turn(waited, next_turn_is_long, chosen):
    line, (running, *waiting) = line_of(95, *waited, next_turn_is_long=next_turn_is_long)
    line._long_turns.extend([10, 10])
    line._turn_began -= 90  # one stall says nothing about the next turn
    line.leave(running)
    assert [seconds for seconds, place in zip(waited, waiting, strict=True) if place.turn.is_set()] == [chosen]


def test_the_line_learns_how_long_its_turns_take():
    line, (first, second, _, fourth, _) = line_of(90, 90, 90, 45, 10)
    for place in (first, second):
        assert line.holder is place
        line._turn_began -= 40
        line.leave(place)
    assert line.holder is fourth


def test_quick_turns_stay_in_the_order_of_arrival():
    line, places = line_of(90, 90, 90, 90, 10)
    for place in places:
        assert line.holder is place
        line.leave(place)


def test_leaving_without_the_turn_or_a_second_time_gives_nobody_a_turn():
    line, (running, second, third) = line_of(90, 20, 10)
    line.leave(second)
    assert not third.turn.is_set()
    line.leave(running)
    line.leave(third)
    line.leave(third, if_last=(tidying := Place()))
    assert not tidying.turn.is_set()
