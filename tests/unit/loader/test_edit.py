"""Setting a value in YAML text changes that value, and nothing else in the text or the data."""

import io
from copy import deepcopy

import pytest
from hypothesis import assume, example, given, settings
from hypothesis import strategies as st
from ruamel.yaml import YAML

from blackstart.loader.document import read_yaml
from blackstart.loader.edit import UnsupportedLayoutError, format_flow, set_value

LAYOUTS = {
    "block": (
        "a:\n    x: 1  # one\n\n# next\nc: 2\n",
        "a:\n    x: 1  # one\n    b: new\n\n# next\nc: 2\n",
    ),
    "flow": ("a: {x: 1}  # one\n", "a: {x: 1, b: new}  # one\n"),
    "empty flow": ("a: {}\n", "a: {b: new}\n"),
    "trailing comma": ("a: {\n  x: 1,  # one\n}\n", "a: {\n  x: 1, b: new,  # one\n}\n"),
    "new section": ("c: 2\n...\n", "c: 2\na:\n  b: new\n...\n"),
    "no final newline": ("a:\n  x: 1", "a:\n  x: 1\n  b: new"),
    "crlf": ("a:\r\n  x: 1\r\n", "a:\r\n  x: 1\r\n  b: new\r\n"),
    "after a list": ("a:\n  x:\n  - 1\nc: 2\n", "a:\n  x:\n  - 1\n  b: new\nc: 2\n"),
    "after a literal": ("a:\n  x: |\n    é\nc: 2\n", "a:\n  x: |\n    é\n  b: new\nc: 2\n"),
    "after a null": ("a:\n  x:\n# next\nc: 2\n", "a:\n  x:\n  b: new\n# next\nc: 2\n"),
    "null value": ("a:\n  b:  # none\nc: 2\n", "a:\n  b: new  # none\nc: 2\n"),
    "null section": ("a:\nc: 2\n", "a: {b: new}\nc: 2\n"),
    "scalar section": ("a: true  # on\n", "a: {b: new}  # on\n"),
    "quotes": ("'a': {\"b\": 'old'}\n", "'a': {\"b\": 'new'}\n"),
    "literal": ("a:\n  b: |\n    old\nc: 2\n", "a:\n  b: new\nc: 2\n"),
    "unused anchor": ("a: &s {b: &t old}\n", "a: &s {b: &t new}\n"),
    "alias": ("c: &s {b: old}\na: *s  # same\n", "c: &s {b: old}\na: {b: new}  # same\n"),
    "anchor": (
        "a: &s  # shared\n  b: old\nc: *s\nd: *s\n",
        "a:  # shared\n  b: new\nc: &s {b: old}\nd: *s\n",
    ),
    "anchor of a scalar": ("a: {b: &s old}\nc: *s\n", "a: {b: new}\nc: &s old\n"),
}


@pytest.mark.parametrize(("before", "after"), LAYOUTS.values(), ids=LAYOUTS)
def test_layout_is_kept(before, after):
    assert set_value(before, ("a", "b"), "new") == after


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("a: ['x']  # one\n", "a: ['x', b, c]  # one\n"),
        ("a:\n  - x  # one\nd: 1\n", "a:\n  - x  # one\n  - b\n  - c\nd: 1\n"),
        ("a: x\n", "a: [x, b, c]\n"),
        ("a: &s [x]\nd: *s\n", "a: [x, b, c]\nd: &s [x]\n"),
    ],
)
def test_list_is_extended_in_place(before, after):
    assert set_value(before, ("a",), ["x", "b", "c"]) == after


@pytest.mark.parametrize("text", ["null", "007", "1e3", "0x1f", "no", "a: b", "a,b", "#", "", "é"])
def test_text_stays_text(text):
    document = read_yaml(f"[{format_flow(text)}]")
    assert (document.data, document.problems) == ([text], {})


def test_layout_that_cannot_be_edited_is_reported():
    with pytest.raises(UnsupportedLayoutError):
        set_value("a: {b}\nc: 1\n", ("a", "b"), "new")


KEYS = st.sampled_from("abc")
SCALARS = st.sampled_from(["x", "2030-01-01", "two\nlines\n", "a: b", "é🙂", 7, True, None])
VALUES = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(KEYS, inner, max_size=3),
    max_leaves=6,
)


@st.composite
def documents(draw):
    """Draw a document whose values may be shared, so that the dumper writes anchors."""
    shared = draw(st.lists(VALUES, min_size=1, max_size=2))
    part = st.sampled_from(shared)
    data = draw(st.dictionaries(KEYS, part | st.dictionaries(KEYS, part), min_size=1))
    yaml, out = YAML(typ="safe", pure=True), io.StringIO()
    yaml.default_flow_style = draw(st.sampled_from([True, False, None]))
    yaml.width = draw(st.sampled_from([20, 200]))
    yaml.indent(mapping=draw(st.sampled_from([2, 4])))
    yaml.dump(data, out)
    return f"# first\n{out.getvalue()}# last\n".replace("\n", draw(st.sampled_from(["\n", "\r\n"])))


@pytest.mark.extended
@settings(deadline=None)
@given(documents(), st.lists(KEYS, min_size=1, max_size=3), VALUES)
@example("# first\nb: x\n# last\n", ["a"], [])
def test_only_the_value_changes_in_any_layout(text, path, value):
    parent = expected = deepcopy(read_yaml(text).data)
    for key in path[:-1]:
        assume(not isinstance(parent.get(key), list))
        if not isinstance(parent.get(key), dict):
            parent[key] = {}
        parent = parent[key]
    old = parent.get(path[-1])
    assume(not isinstance(old, dict))
    value = parent[path[-1]] = [*old, value] if isinstance(old, list) else value

    edited = set_value(text, tuple(path), value)

    assert read_yaml(edited).data == expected
    assert (edited.splitlines()[0], edited.splitlines()[-1]) == ("# first", "# last")
    assert edited.count("\r\n") in (0, edited.count("\n"))
