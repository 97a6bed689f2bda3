"""Prints calls and their answers, so that two servers can be compared."""

import enum
import faulthandler
import json
import re
import types

# Fields that differ from server to server and from run to run: printed as *, or as 0 if they are empty.
MASKED = {
    "id", "ID", "lease", "lease_id", "LeaseID", "cluster_id", "member_id", "memberID", "raft_term", "raftTerm", "raft_index",
    "raftIndex", "raftAppliedIndex", "db_size", "dbSize", "dbSizeInUse", "hash", "leader", "token", "uuid",
}  # fmt: skip
# Attributes that lead back to the client.
LEFT_OUT = re.compile(r"^_|^(etcd_)?client$")
SILENCE_SECONDS = 30


def plain(value, name=""):
    """The value as a text, whatever library it is from."""
    if name in MASKED and not isinstance(value, (dict, list)):
        return "*" if value not in (0, "0", "", b"", None) else "0"
    if name == "TTL" and int(value) >= 20:
        value = type(value)(-(-int(value) // 10) * 10)  # some seconds may have passed
    if isinstance(value, enum.Enum):
        return value.name
    if value is None or isinstance(value, (bytes, str, int, float)):
        return repr(value)
    if isinstance(value, dict):
        return fields(sorted(value.items()))
    if hasattr(value, "ListFields"):
        return fields((field.name, each) for field, each in value.ListFields())
    if hasattr(value, "__iter__") or hasattr(value, "__getitem__"):
        return "[" + ", ".join(plain(each, name) for each in value) + "]"
    names = getattr(value, "__slots__", None) or vars(value)
    return type(value).__name__ + fields((each, getattr(value, each)) for each in names if not LEFT_OUT.match(each))


def fields(pairs):
    return "{" + ", ".join(f"{name}: {plain(value, name)}" for name, value in pairs) + "}"


def described(error):
    """A library's error with its fields, and the gRPC error that caused it. Mistakes of a session are raised again."""
    if isinstance(error, (AttributeError, NameError, TypeError)):
        raise error
    values = {name: read(value) for name, value in getattr(error, "__dict__", {}).items() if type(value) in (int, str, bytes)}
    text = type(error).__name__ + (fields(values.items()) if values else "")
    cause = error
    while cause is not None:
        if callable(getattr(cause, "details", None)):
            return f"{text} {cause.code().name} {cause.details()}"
        cause = cause.__cause__ or cause.__context__
    return f"{text} {error}"


def read(value):
    """Parses a text that is JSON, since the order of its fields does not matter."""
    if not (isinstance(value, str) and value.startswith("{")):
        return value
    # Some builds of etcd repeat an error's `message` as `error`, and so do we.
    return {name: each for name, each in json.loads(value).items() if name != "error"}


def asked(name, arguments, named):
    """Prints a call. If nothing follows for long, the process ends with a stack trace of where it waits."""
    faulthandler.dump_traceback_later(SILENCE_SECONDS, exit=True)
    texts = [plain(each) for each in arguments] + [f"{name}={plain(each, name)}" for name, each in named.items()]
    print(f"> {name}({', '.join(texts)})", flush=True)


def call(function, *arguments, **named):
    """Prints a call and its answer or error. Returns the answer, or None after an error."""
    asked(function.__name__, arguments, named)
    try:
        answer = function(*arguments, **named)
        if isinstance(answer, types.GeneratorType):
            answer = list(answer)
    except Exception as error:  # whatever a library raises is its answer
        print("!", described(error), flush=True)
        return None
    print(plain(answer), flush=True)
    return answer


async def call_async(function, *arguments, **named):
    """`call` for a coroutine."""
    asked(function.__name__, arguments, named)
    try:
        answer = await function(*arguments, **named)
    except Exception as error:  # whatever a library raises is its answer
        print("!", described(error), flush=True)
        return None
    print(plain(answer), flush=True)
    return answer
