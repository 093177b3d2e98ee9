"""Reads the source of a running function."""

from __future__ import annotations

import ast
import functools
import inspect
import linecache
import textwrap
from collections.abc import Iterator
from tokenize import TokenError
from types import CodeType

# A step from a syntax node to one of its children: the node, and the field that holds the child.
Step = tuple[ast.AST, str]

# At most one of a node's branches usually runs. The other fields run along with a branch.
BRANCHES = ("body", "orelse", "handlers", "cases")


def parse(code: CodeType) -> ast.AST:
    """Return a function's syntax tree. Raises OSError unless its file still holds this code."""
    try:
        source = inspect.getsource(code)
    except TokenError as error:
        raise OSError("the function's file is incomplete") from error

    # A deploy may have rewritten the file since the process imported it.
    if code not in _compile("".join(linecache.getlines(code.co_filename))):
        raise OSError("the function's file has changed")
    return ast.parse(textwrap.dedent(source))


@functools.lru_cache(maxsize=16)
def _compile(module: str) -> list[CodeType]:
    return list(_nested(compile(module, "<task decorator>", "exec", dont_inherit=True)))


def _nested(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _nested(constant)


def are_alternatives(tree: ast.AST, helper: ast.Call, direct: ast.Call) -> bool:
    """Whether a function calls the helper instead of making the direct call, and not beside it."""
    first, second = sorted((helper, direct), key=lambda call: (call.lineno, call.col_offset))
    to_first, to_second = _path(tree, first), _path(tree, second)
    shared = sum(a is b for (a, _), (b, _) in zip(to_first, to_second))
    (parent, first_field), (_, second_field) = to_first[shared - 1], to_second[shared - 1]

    if first_field not in BRANCHES or second_field not in BRANCHES:
        return False

    # The body of a `try` runs before its other branches, and its `else` continues it.
    tried_first = hasattr(parent, "handlers") and first_field == "body"
    if tried_first and second_field == "handlers":
        return first is helper
    if not tried_first and (first_field != second_field or first_field in ("handlers", "cases")):
        return True

    # One follows the other, so only an early return can skip the second.
    return any(_returns(node, field) for node, field in to_first[shared:])


def _path(node: ast.AST, target: ast.AST) -> list[Step]:
    for field, value in ast.iter_fields(node):
        for child in value if isinstance(value, list) else [value]:
            if isinstance(child, ast.AST) and target in ast.walk(child):
                return [(node, field), *_path(child, target)]
    return []


def _returns(node: ast.AST, field: str) -> bool:
    block = getattr(node, field)
    return isinstance(block[-1] if isinstance(block, list) else node, ast.Return)
