"""Random commands get the same replies as from Valkey."""

import os
import random
import socket

import pytest
from harness import HERE, HOST

from .servers import valkey

FORMS = (HERE / "../../sim/fuzz/src/redis_commands.txt").read_text().splitlines()
WORDS = {
    "$v": ["a", "b", "c", "1", "-7", "", "\0\r\n", "m" * 3000],
    "$n": ["0", "1", "1", "2", "3", "9", "-1", "-2", "-9"],
    "$f": ["0", "1", "2", "-1.5", "0.25", "inf", "-inf"],
    "$i": ["0", "1-1", *(f"2-{it}" for it in range(6))],
    "$k": [kind + it for kind in "shltzx" for it in "01"],
    **{f"${kind}": [f"{kind}0"] * 12 + [f"{kind}1"] * 4 + [kind * 3000, "any"] for kind in "shltzx"},
}
UNORDERED = {"keys", "hgetall", "hkeys", "hvals", "smembers", "sinter", "sunion", "sdiff"}


def read(stream):
    line = stream.readline()
    tag, rest = line[:1], line[1:-2]
    if tag == b"-":
        return "error"
    if tag == b"$" and rest != b"-1":
        return stream.read(int(rest) + 2).replace(b"-0\r", b"0\r")
    if tag in b"*%~":
        return [line] + [read(stream) for _ in range(int(rest) * (2 if tag == b"%" else 1))]
    return line.replace(b",-0\r", b",0\r")


def ask(port, commands):
    with socket.create_connection((HOST, port)) as connection:
        connection.sendall(
            "".join(f"*{len(words)}\r\n" + "".join(f"${len(it)}\r\n{it}\r\n" for it in words) for words in commands).encode()
        )
        stream = connection.makefile("rb")
        return [sorted(read(stream)) if words[0] in UNORDERED else read(stream) for words in commands]


def command(rng, forms):
    words = [word for choices in rng.choice(forms).split() for word in rng.choice(choices.split("|")).split(",") if word]
    return [rng.choice(WORDS.get(it, [it])) for it in words]


@pytest.mark.parametrize("protocol", "23")
def test_replies_equal_valkeys(served, tmp_path, protocol):
    differences = []
    with valkey(tmp_path) as peer:
        for seed in range(int(os.environ.get("REDIS_SEEDS", 16))):
            rng = random.Random(f"{protocol} {seed}")
            forms = [it for it in FORMS if ["", "$s", "$h", "$l", "$t", "z", "$x", ""][seed % 8] in it]
            commands = [["hello", protocol], ["flushall"], *(command(rng, forms) for _ in range(500))]
            replies = list(zip(commands, ask(served.port, commands), ask(peer, commands), strict=True))[1:]
            differences += [
                f"{seed}: {str(words):.150} {str(ours):.150} {str(theirs):.150}" for words, ours, theirs in replies if ours != theirs
            ][:1]
    assert not differences, "\n".join(differences)
