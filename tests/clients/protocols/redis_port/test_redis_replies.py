"""Random commands get the same replies as from Valkey."""

import json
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


@pytest.mark.parametrize("protocol", [pytest.param("2", marks=pytest.mark.slow), "3"])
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


NUMBERS = [sign * (2**bits + step) for sign in (1, -1) for bits in (0, 4, 5, 7, 8, 15, 16, 31, 32, 44) for step in (-1, 0, 1)]
NUMBERS += [0.5, 1.5, -2.5, 0.1, 1e-7, 3.0]
TEXTS = ["", "a/b", '"\\', "\0\b\t\n\f\r\x1f\x7f", "é€😀", "x" * 31, "x" * 32, "x" * 256, "x" * 70000]
# A table is only written with one name, because the order of names is undefined.
PACKED = "cmsgpack.pack(cjson.decode(ARGV[1]))"
OF_DOCUMENTS = ["cjson.encode(cjson.decode(ARGV[1]))", PACKED, f"cjson.encode(cmsgpack.unpack({PACKED}))"]
MALFORMED = ["", "[1,]", "[1 2]", '{"a"}', "{1:2}", '"a', '"\\x"', '"\\ud800"', '"\\udc00"', "nul", "1 1", "[1}", '{"a":1,}']
EXPRESSIONS = [
    "cjson.encode({[1] = 1, [4] = 4})",
    "cjson.encode({[100] = 1})",
    "cjson.encode({[-1.5] = 1})",
    "cjson.encode({[true] = 1})",
    "cjson.encode(1 / 0)",
    "cjson.encode(type)",
    "{cjson.encode(nil), type(cjson.null), cjson.decode('null') == cjson.null, 'k' .. cjson.decode('2.0')}",
    "cjson.decode(' { \"a\" : [ 1 , 2 ] , \"b\" : 3 } ').a",
    "{cmsgpack.unpack(cmsgpack.pack(1, 'a', {2}))}",
    "{7, set = true, map = 'europe'}",
    "select(2, xpcall(function() error({err = 'x', code = 7}) end, function(e) return e.code end))",
    "{redis.error_reply('bad').err, redis.error_reply('-FOO bar').err}",
    "(function() local s, k = ('a'):rep(2^20), {} for i = 1, 140 do k[i] = s .. i end for i = 1, 140 do local _ = s .. -i end end)()",
    "{cmsgpack.unpack_one(cmsgpack.pack(1, 2, 3), 1)}",
    "{cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 5, 1)}",
    "'k' .. cmsgpack.unpack('\\203\\64\\0\\0\\0\\0\\0\\0\\0')",
    "cmsgpack.pack({[2] = 1})",
    "{cmsgpack.unpack_limit(cmsgpack.pack(1, 2, 3), 0)}",
    "'k' .. cmsgpack.unpack('\\207' .. string.rep('\\255', 8))",
    "cjson.encode()",
    "(function() local t = {} t[1] = t return cmsgpack.pack(t) end)()",
    *(f"cmsgpack.unpack('{it}')" for it in ("\\205\\1", "\\163a", "\\221\\127\\0\\0\\0", "\\193")),
    "redis.log(redis.LOG_DEBUG, 'text')",
    "{redis.call('ping'), redis.call('echo', 'a')}",
    "{'k' .. 120 / 60 .. ':' .. 2 ^ 3, 1.5 * 2 .. '', 1 .. 2 + 3, 'a' .. 1700000000000001, 'a' .. 'b' == 'ab', #('a' .. 1)}",
    "{'..' .. \"\\\"..\" .. [[..]] .. [=[]]..]=] --[[ ' ]] .. 4 / 2 -- ..'\n .. '' .. 6 / 2, (function(...) return ... end)(1)}",
    "'a' .. nil",
    "{} .. 'a'",
    "{table.concat({4 / 2, 'a', 0.5}, 2 / 2), table.concat({1, 2, 3}, ',', 2), table.concat({})}",
    "table.concat({{}})",
    "{tostring(1790000000000000 * 10000 / 1000000), ('abcde'):sub(1, 5 / 2), 2^63, '\\d', redis.sha1hex('a'), redis.absent == nil}",
    "(function() math.randomseed(17.5) return {math.random(1000), math.random(5, 9), tostring(math.random())} end)()",
    "{redis.call('set', 'n', 0.1), redis.call('get', 'n'), redis.call('set', 'n', 2^53), redis.call('get', 'n')}",
    "{(('a b'):gsub('%a', function(letter) return redis.call('echo', letter) .. '!' end))}",
    "{select(2, pcall(error, {err = 'X y'})), type(select(2, pcall(redis.call, 'lpush', 'n', 1))), pcall(cjson.decode, '[') or 0}",
    "{xpcall(function() error('a', 0) end, function(problem) return problem .. 'b' end)}",
    "setmetatable({}, {__index = function(_, key) return key .. '!' end}).a",
    "#cjson.encode({unpack(cjson.decode('[' .. ('\"a\",'):rep(7900) .. '1]'))})",
    "redis.call('rpush', 'long', unpack(cjson.decode('[' .. ('\"a\",'):rep(7900) .. '1]')))",
    "string.format('%s %d%% %5.1f %x %s %d', 4 / 2, 2.7, 2, 255.5, 'a', '-3.5')",
]


PIECES = [*"ab.^$()*+-?]%", *"%a %d %s %A %w %z %. %1 %2 %b() %f[%w] [ab] [^a] [a-c] []] [%d-] () (a*) (.-)".split()]
OF_PATTERNS = [
    "{string.find(ARGV[1], ARGV[2], ARGV[3])}",
    "{string.match(ARGV[1], ARGV[2], ARGV[3])}",
    "{string.gsub(ARGV[1], ARGV[2], '<%0%1%%>')}",
    "{string.gsub(ARGV[1], ARGV[2], {a = 1, b = false}, ARGV[3] + 0)}",
    "{string.gsub(ARGV[1], ARGV[2], function(...) return select('#', ...) end)}",
    "(function() local all = {} for a, b in string.gmatch(ARGV[1], ARGV[2]) do all[#all + 1] = {a, b} end return all end)()",
]


def document(rng, depth):
    kind = rng.randrange(6 if depth else 4)
    if kind == 4:
        return [document(rng, depth - 1) for _ in range(rng.choice([0, 1, 2, 15, 16]))]
    if kind == 5:
        return {rng.choice(TEXTS[:-1]): document(rng, depth - 1)}
    return rng.choice([NUMBERS, NUMBERS, TEXTS[:-1], [None, True, False]][kind])


def test_scripts_equal_valkeys(served, tmp_path):
    rng = random.Random(0)
    documents = [json.dumps(it) for it in [*NUMBERS, *TEXTS, *(document(rng, 2) for _ in range(100))]] + MALFORMED
    calls = [[it, text] for it in OF_DOCUMENTS for text in documents] + [[it] for it in EXPRESSIONS]
    for name in "tobit bnot band bor bxor lshift rshift arshift rol ror bswap tohex".split():
        calls += [[f"bit.{name}(ARGV[1], ARGV[2])", str(it), str(rng.randint(-9, 33))] for it in NUMBERS]
    for _ in range(3000):
        text, pattern = "".join(rng.choices("aab1 ().]\0", k=rng.randrange(9))), "".join(rng.choices(PIECES, k=rng.randrange(5)))
        calls.append([rng.choice(OF_PATTERNS), text, pattern, str(rng.randint(-3, 10))])
    commands = [["eval", f"return {expression}", "0", *arguments] for expression, *arguments in calls]
    for line in ["#!lua", "#!lua flags=no-writes,allow-oom", "#!lua flags=odd", "#!lua name=a", "#!js"]:
        commands += [["eval", f"{line}\nreturn redis.call('{name}', 'shebang')", "0"] for name in ("incr", "get")]
        commands.append(["eval_ro", f"{line}\nreturn 1", "0"])
    commands.append(["eval", "redis.call('zadd', 'signed', '-0', 'a') return redis.call('zscore', 'signed', 'a')", "0"])
    commands += [["zadd", "signed", "-0", "b"], ["zscore", "signed", "b"]]
    with valkey(tmp_path) as peer:
        replies = list(zip(commands, ask(served.port, commands), ask(peer, commands), strict=True))
    assert not [f"{str(words):.150} {str(ours):.150} {str(theirs):.150}" for words, ours, theirs in replies if ours != theirs]
