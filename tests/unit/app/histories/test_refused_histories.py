"""No checker gives a verdict on a history of which it would have to ignore a part."""

import json
import math

import pytest

from pghc import Operation, Row, core, decide, extend, verify_chain
from pghc.app.histories.checker import check_history
from pghc.app.histories.history import Event, Final, Read, parse
from pghc.errors import BadInput

APPEND = Operation("Ann", "append", ("tea",), 0, 1)
READ = Operation("Ann", "read", ("tea",), 2, 3)
ROWS = [*extend(None, ["a", "b"])]


@pytest.mark.parametrize(
    ("history", "said"),
    [
        ([], "no operation"),
        ([APPEND._replace(op="write"), READ], '"append" or "read"'),
        ([APPEND, READ._replace(op="Read")], '"append" or "read"'),
        ([tuple(APPEND)], "Give each as Operation"),
        ([APPEND._replace(process=None)], "Name its process"),
        ([APPEND, READ._replace(process=1)], "others are numbers"),
        ([APPEND._replace(values="tea")], "a single value"),
        ([APPEND, READ._replace(values={"tea"})], "a single value"),
        ([APPEND, READ._replace(values=[("tea",)])], "a single value"),
        ([APPEND._replace(values=("tea", "lost")), READ], "exactly one value"),
        ([APPEND._replace(values=())], "exactly one value"),
        ([APPEND, READ._replace(answered=None)], "Leave out a read"),
        ([APPEND._replace(answered=math.nan), READ], "finite numbers"),
        ([APPEND, READ._replace(invoked="2", answered="10")], "finite numbers"),
        ([APPEND._replace(answered=10**400)], "finite numbers"),
        ([APPEND._replace(answered=True)], "finite numbers"),
        ([APPEND._replace(values=(math.nan,))], "a single value"),
        ([APPEND._replace(process=True)], "Name its process"),
        ([APPEND, READ._replace(invoked=4)], "answered before it is invoked"),
        ([APPEND._replace(answered=5), READ], "at the same time"),
        ([APPEND._replace(answered=0), READ._replace(invoked=0, answered=0)], "at the same time"),
        ([APPEND, APPEND._replace(process="Ben")], "tea was appended twice"),
    ],
)
def test_decide_refuses_a_malformed_history_and_says_how_to_correct_it(history, said):
    with pytest.raises(BadInput, match=said):
        decide(history)


def test_decide_takes_a_generator_lists_and_numbers():
    def history(last):
        yield Operation(1, "append", [7], 0.0, 0.5)
        yield Operation(2, "read", (7,), 1.0, 1.5)
        yield Operation(2, "read", last, 2.0, 2.5)

    assert decide(history([7]))
    assert decide(history([])).broken["monotonic reads"].explanation == "2 read 7, and then nothing"


def test_an_operation_that_begins_as_its_process_gets_an_answer_comes_after_that_answer():
    empty = READ._replace(values=(), invoked=APPEND.answered)
    assert {"linearizable", "causal", "read your writes"} <= {*decide([APPEND, empty]).broken}
    assert decide([APPEND, empty._replace(process="Ben")])


@pytest.mark.parametrize(("kind", "op"), [("OK", "append"), ("timeout", "append"), ("invoke", "write")])
def test_check_refuses_an_event_of_an_unknown_type_or_op(kind, op):
    with pytest.raises(BadInput, match=f"the type '{kind}' and the op '{op}'"):
        check_history([Event(1, "p", "r", kind, op)])


def test_the_name_of_a_file_in_place_of_its_events_leads_to_the_reader(tmp_path):
    for name in ("history.jsonl", tmp_path / "history.jsonl"):
        with pytest.raises(BadInput, match=r"Pass read_history\(path\)"):
            check_history(name)


def test_check_refuses_reads_that_were_never_invoked_because_it_could_not_see_them_go_back():
    with pytest.raises(BadInput, match="no invoke"):
        check_history(
            [Event(time, "p", "r", "ok", "read", value=Read(0, 2 - time, tuple(ROWS[: 2 - time]))) for time in (0, 1)]
        )


def test_check_refuses_a_read_that_was_never_invoked_and_lacks_its_clients_own_append():
    append = [Event(1, "p", "r", "invoke", "append", "a"), Event(2, "p", "r", "ok", "append", "a", value=ROWS[0])]
    with pytest.raises(BadInput, match="no invoke"):
        check_history([*append, Event(3, "p", "r", "ok", "read", value=Read(0, 0))])


@pytest.mark.parametrize(
    ("fields", "meant"),
    [
        ({"type": "invoke", "op": "append", "requestId": "a"}, "request_id"),
        ({"type": "ok", "op": "read", "value": {"watermark": 1, "postion": 9}}, "position"),
        ({"type": "ok", "op": "read", "value": {"watermark": 1, "Rows": []}}, "rows"),
        ({"type": "final", "op": "read", "value": {"rows": [], "request": []}}, "requests"),
        ({"type": "final", "op": "read", "value": {"rows": [], "caught-up": False}}, "caught_up"),
        ({"type": "ok", "op": "read", "value": {"position": 0, "watermark": 1, "entries": []}}, "rows"),
        ({"type": "ok", "op": "read", "value": {"seen": 9, "watermark": 1, "rows": []}}, "position"),
        ({"type": "final", "op": "read", "value": {"rows": [], "table": []}}, r"\w+"),
    ],
)
def test_a_key_that_may_stand_for_a_missing_one_is_refused(fields, meant):
    with pytest.raises(BadInput, match=f"'{meant}' is missing"):
        parse(json.dumps({"time": 1, "process": "p", "region": "r"} | fields))


def test_a_program_may_still_add_keys_of_its_own():
    value = {"watermark": 1, "position": 1, "rows": [], "positions": [], "latency": 3}
    line = {"time": 1, "process": "p", "region": "r", "type": "ok", "op": "read", "value": value, "rows": 0, "n": 4}
    assert parse(json.dumps(line)).value == Read(1, 1)


def line_of(kind, op, rest=""):
    return f'{{"time": 1, "process": "p", "region": "r", "type": "{kind}", "op": "{op}"{rest}}}'


ROW = json.dumps(ROWS[0]._asdict())


@pytest.mark.parametrize(
    ("line", "said"),
    [
        (line_of("invoke", "apend"), "The ops are append and read"),
        (line_of("okay", "append"), "The types are invoke, ok, fail, info, final"),
        (line_of("fail", "append", ', "type" : "info"'), "'type' more than once"),
        (line_of("ok", "append", f', "value": {{"\\u0068ash": "", {ROW[1:]}'), "'hash' more than once"),
        (line_of("ok", "read", f', "value": [{{"zk_id": 9, {ROW[1:]}]'), "'zk_id' more than once"),
        (line_of("final", "read", f', "value": {{"rows": [], "rows": [{ROW}]}}'), "'rows' more than once"),
        (line_of("final", "read", f', "value": [{ROW}], "error": "timeout"'), "this final has an error"),
        (line_of("final", "read", ', "value": {"rows": []}, "requests": []'), "'requests' is outside `value`"),
        (line_of("final", "read", f', "value": [{ROW}], "caught_up": false'), "'caught_up' is outside `value`"),
        (line_of("ok", "read", ', "value": {"watermark": 1}, "position": 2'), "'position' is outside `value`"),
        (line_of("ok", "read", ', "value": {"watermark": -1}'), ">= 0"),
        (line_of("ok", "read", ', "value": {"watermark": 0, "position": -1}'), ">= 0"),
    ],
)
def test_a_line_with_no_clear_meaning_is_refused(line, said):
    with pytest.raises(BadInput, match=said):
        parse(line)


def test_colons_in_strings_and_repeated_keys_of_a_program_are_harmless():
    assert parse(line_of("info", "append", ', "node": "db:5432", "tag": 1, "tag": {"time": 2}')).node == "db:5432"


def appended(time, row):
    invoke = Event(time, "p", "r", "invoke", "append", f"q{time}")
    return [invoke, invoke._replace(time=time + 1, type="ok", value=row)]


def has_read(read, invoked_with=None):
    invoke = Event(5, "q", "r", "invoke", "read", value=invoked_with)
    return [invoke, invoke._replace(time=6, type="ok", value=read)]


@pytest.mark.parametrize(
    ("invoke", "answer"),
    [
        (("read", None), ("ok", "append", None, None, ROWS[0])),
        (("append", None), ("ok", "read", None, None, Read(0, 0))),
        (("append", "a"), ("fail", "read", "a")),
        (("append", "a"), ("fail", "append", "b")),
        (("append", "a"), ("ok", "append", None, None, ROWS[0])),
    ],
)
def test_an_answer_with_another_op_or_request_id_than_its_invoke_is_refused(invoke, answer):
    with pytest.raises(BadInput, match="answers none of its open requests"):
        check_history([Event(1, "p", "r", "invoke", *invoke), Event(2, "p", "r", *answer)])


def test_acknowledgements_without_invokes_prove_no_real_time_order():
    verdict = check_history([appended(1, ROWS[1])[1], appended(3, ROWS[0])[1]])
    assert verdict.valid is None
    assert "no invoke for 2 acknowledged appends" in verdict.reason


def test_a_position_in_an_invoke_must_be_that_of_the_answer():
    with pytest.raises(BadInput, match="its invoke has another"):
        check_history(appended(1, ROWS[0]) + has_read(Read(0, 0), {"position": 1}))
    assert check_history(appended(1, ROWS[0]) + has_read(Read(1, 1), {"position": 1}))


def test_a_watermark_without_rows_claims_its_entry():
    final = Event(9, "r/final", "r", "final", "read", value=Final((ROWS[0],), alone=False))
    history = appended(1, ROWS[0]) + has_read(Read(0, 50))
    assert check_history([*history, final]).counts == {"lost": 1}
    assert check_history(history).counts == {"excess": 1}
    assert check_history([*appended(1, ROWS[0]), *has_read(Read(0, 1)), final])


@pytest.mark.parametrize(
    "row", [None, (2, "b", None), ROWS[1]._replace(zk_id=True), (2.0, "b", ""), (*ROWS[1], 0), ROWS[1]._asdict()]
)
def test_verify_chain_refuses_a_row_of_other_types_wherever_it_is(row):
    for arguments in ([[row, ROWS[1]]], [[ROWS[0], row]], [ROWS[1:], row or ()]):
        with pytest.raises(BadInput, match="is not an entry of a chain"):
            verify_chain(*arguments)


@pytest.mark.parametrize(("after", "whole"), [((-1, "a", "x"), False), ((0, "a", "x"), False), (ROWS[0], True)])
def test_verify_chain_refuses_an_entry_before_the_beginning(after, whole):
    with pytest.raises(BadInput, match="cannot come before the first entry"):
        verify_chain(extend(Row(*after), "a"), after, whole=whole)


def test_verify_chain_judges_lists_like_rows():
    assert verify_chain(map(list, ROWS), [0, "", ""])
    assert verify_chain([[1, "a", "x"]]).to_dict() == verify_chain([Row(1, "a", "x")]).to_dict()


def test_one_trusted_entry_is_no_valid_chain():
    assert verify_chain([ROWS[1]._replace(hash="anything")]).valid is None


def test_the_verdict_does_not_deny_an_append_that_timed_out():
    verdict = check_history([Event(1, "p", "r", "invoke", "append", "a"), Event(2, "p", "r", "info", "append", "a")])
    assert verdict.valid is None
    assert "nothing was written" not in verdict.reason


@pytest.mark.parametrize("last", [0, True, 1.5, math.nan, "3"])
def test_the_cores_verifier_refuses_a_count_that_is_no_positive_integer(last):
    with pytest.raises(core.SetupError, match="Use an integer of 1 or more"):
        core.verify(None, last=last)
