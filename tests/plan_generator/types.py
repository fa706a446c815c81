"""Column types. Each maps an ordinal to a value in text form, so that a nearby ordinal gives a narrow range in any type."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from decimal import Decimal
from random import Random
from uuid import UUID

STATES = ["done", "new", "paid", "sent", "failed", "held"]
WORDS = ["Ann", "a%b", "a_b", "ann", "bob", "zoé", "é"]


@dataclass(frozen=True)
class Type:
    name: str
    oid: int
    family: str
    value: Callable[[int], str]

    @property
    def base(self) -> str:
        """The name without a modifier, since a cast with one would round or truncate a parameter."""
        return "bpchar" if self.name.startswith("char") else self.name.split("(")[0]


def moment(minutes: int) -> str:
    # The most frequent values are around the start of daylight saving time in New York.
    return str(datetime(2024, 3, 10) + timedelta(minutes=minutes))


def word(n: int) -> str:
    return f"{WORDS[n // 40 % len(WORDS)]}{n:05}"


INTEGER = Type("integer", 23, "number", str)
BIGINT = Type("bigint", 20, "number", str)
TYPES = [
    INTEGER,
    Type("smallint", 21, "number", lambda n: str(n - 20)),
    Type("bigint", 20, "number", lambda n: str((n - 20) * 3_000_001)),
    Type("numeric(12,2)", 1700, "number", lambda n: str((n - 20) / 4)),
    Type("numeric(9,0)", 1700, "number", str),
    Type("numeric(24,6)", 1700, "number", lambda n: str(n / 8)),
    Type("float8", 701, "number", lambda n: str((n - 20) / 2)),
    Type("text", 25, "text", word),
    Type("varchar(20)", 1043, "text", word),
    Type("char(10)", 1042, "text", word),
    Type("date", 1082, "time", lambda n: moment(n * 1440)[:10]),
    Type("timestamp", 1114, "time", lambda n: moment(n * 90)),
    Type("timestamptz", 1184, "time", lambda n: moment(n * 60) + "+00"),
    Type("uuid", 2950, "other", lambda n: str(UUID(int=n << 113 | n))),
    Type("state", 0, "other", lambda n: STATES[n % len(STATES)]),
    Type("boolean", 16, "other", lambda n: "t" if n % 50 == 1 else "f"),
]
COMPARABLE = {
    "number": ["smallint", "integer", "bigint", "bigint", "numeric", "numeric", "float8"],
    "text": ["text", "varchar", "bpchar"],
    "time": ["date", "timestamp", "timestamptz"],
}
INTEGER_LIMITS = {"smallint": 2**15, "integer": 2**31, "bigint": 2**63}


def converted(draw: Random, value: str, target: str) -> str:
    """A valid value of `target`: often equal to `value`, else one that the column's own type may not be able to hold."""
    is_exact = draw.random() < 0.55
    if limit := INTEGER_LIMITS.get(target):
        whole = int(Decimal(value))
        # Adding 2^16 or 2^32 finds a narrowing cast that wraps around.
        chosen = whole if is_exact else draw.choice([whole + 2**16, whole + 2**32, limit, -limit])
        return str(max(-limit, min(limit - 1, chosen)))
    if is_exact:
        return value
    if target in COMPARABLE["number"]:
        fractions = [str(Decimal(value) + Decimal(step)) for step in ("0.5", "-0.5", "0.004", "-0.0000001", "0.000")]
        return draw.choice([*fractions, "1e20", "-1e20", *(["NaN", "Infinity"] if target == "float8" else [])])
    if target in COMPARABLE["text"]:
        return draw.choice([value + " ", value + " " * 30, value + "x" * 30, value[:-1], ""])
    times = [value[:10] + time for time in ("", " 00:00:00.000001", " 02:30", " 23:59:59.999999", " 00:00+05:30")]
    return draw.choice([*times, "2024-03-10 02:30", "2024-11-03 01:30", "infinity", "-infinity"])


def literal(value: str | None) -> str:
    return "null" if value is None else "'" + value.replace("'", "''") + "'"
