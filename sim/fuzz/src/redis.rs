//! A Redis client's commands, with words and bytes changed, arriving in pieces of any size. Whatever came, no statement behind them fails,
//! and each key has as many rows as it says.
//!
//! A line of `redis_commands.txt` is a command: `|` separates choices, a comma the words of one choice, and `$` starts a placeholder.

use crate::mock::{Connection, OnTheSpot, Pipe};
use crate::{Tally, mutate};
use orrery_base::rng::Rng;
use orrery_drivers::{Driver, MemoryDriver};
use orrery_engine::{Database, DatabaseOptions};
use orrery_gateway::Login;
use std::sync::Arc;
use std::task::{Context, Waker};

/// The comparison with Valkey shares these.
const COMMANDS: &str = include_str!("redis_commands.txt");
/// These have replies that differ from server to server.
const MORE_COMMANDS: &str = "multi|exec|exec|discard|reset|unwatch|randomkey|info|flushdb
watch|psubscribe|unsubscribe|ttl $k
hello 2|3 |auth,a,b |setname,$v
config set notify-keyspace-events KEA
client list|reply,skip|unblock,$n
publish $k $v
scan|hscan,$h|sscan,$t|zscan,$z $n |match,$v |count,$n
spop,$t|srandmember,$t|hrandfield,$h|zrandmember,$z|expire,$k|select $n
incrbyfloat,$s|hincrbyfloat,$h,$v $f
blpop,$l|bzpopmin,$z|brpoplpush,$l,$l $f
xinfo stream,$x|stream,$x,full|groups,$x|consumers,$x,g
xpending $x g |idle,$n - + $n |a
xclaim $x g a $n $i idle|time|retrycount $n force";
const EXTREMES: [&str; 6] = [
    "9223372036854775807",
    "-9223372036854775808",
    "18446744073709551615-18446744073709551615",
    "nan",
    "",
    "\"\\x0",
];

const CHECK: &str = "DO $$ BEGIN ASSERT NOT EXISTS (SELECT FROM (
    SELECT db, key, type, -length AS n FROM redis.keys UNION ALL SELECT db, key, 'hash', 1 FROM redis.hashes
    UNION ALL SELECT db, key, 'list', 1 FROM redis.lists UNION ALL SELECT db, key, 'set', 1 FROM redis.sets
    UNION ALL SELECT db, key, 'zset', 1 FROM redis.sorted_sets UNION ALL SELECT db, key, 'stream', 1 FROM redis.streams
    ) AS t GROUP BY db, key, type HAVING sum(n) <> 0), 'a length differs from its rows'; END $$";
const POLL_COUNT_MAX: usize = 10_000;

/// One iteration.
///
/// # Errors
/// A finding.
pub fn iteration(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let disk = Arc::new(MemoryDriver::new());
    let database =
        disk.run(Database::open(disk.hooks(), DatabaseOptions::default())).map_err(|it| it.to_string())?;
    let (hub, forms) =
        (orrery_redis::Hub::default(), Vec::from_iter(COMMANDS.lines().chain(MORE_COMMANDS.lines())));
    for _ in 0..4 {
        let (mut input, mut output) = (b"incr clients\r\n".to_vec(), Vec::new());
        (0..40).for_each(|_| input.extend(request(rng.pick::<&str>(&forms), rng)));
        let host = OnTheSpot { do_timers_ring: true, ..OnTheSpot::new(&disk) };
        let pipe =
            Connection { pipe: Pipe { input: &input, output: &mut output, rng }, database: &database, host };
        let mut serving = Box::pin(orrery_redis::serve(pipe, &hub, Login::default(), String::new()));
        if !(0..POLL_COUNT_MAX)
            .any(|_| serving.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_ready())
        {
            return Err("it waits, although its input has ended".to_owned());
        }
        drop(serving);
        if !output.starts_with(b":") || !output.ends_with(b"\r\n") {
            return Err(format!("the replies are {}", output.escape_ascii()));
        }
        for line in String::from_utf8_lossy(&output).lines().filter(|it| it.starts_with("-ERR ")) {
            let code = line
                .strip_suffix(')')
                .and_then(|it| it.rsplit_once('('))
                .map(|it| it.1)
                .filter(|it| it.len() == 5);
            match code {
                None | Some("08P01" | "54000") => {
                    *tally.entry(code.unwrap_or("ERR").to_owned()).or_default() += 1
                }
                Some(_) => return Err(line.to_owned()),
            }
        }
    }
    let session = database.session();
    session
        .prepare(CHECK)
        .and_then(|it| disk.run(session.execute(&it, Vec::new())))
        .map(drop)
        .map_err(|it| it.to_string())
}

fn word(form: &str, rng: &mut Rng) -> Vec<u8> {
    match form.as_bytes() {
        [b'$', _] if rng.chance(1, 12) => (*rng.pick(&EXTREMES)).into(),
        b"$v" => vec![*rng.pick(b"ab1\0"); *rng.pick(&[1, 1, 1, 3000])],
        b"$n" | b"$f" => (rng.below(7) as i64 - 2).to_string().into(),
        b"$i" => format!("2-{}", rng.below(3)).into(),
        b"$k" => vec![*rng.pick(b"shltzx"), b'0'],
        [b'$', kind] => vec![*kind, *rng.pick(b"001")],
        literal => literal.into(),
    }
}

fn request(form: &str, rng: &mut Rng) -> Vec<u8> {
    let mut words = Vec::new();
    for choices in form.split(' ') {
        let choice = *rng.pick(&Vec::from_iter(choices.split('|')));
        words.extend(choice.split_terminator(',').map(|it| word(it, rng)));
    }
    let at = rng.below(words.len() as u64) as usize;
    match rng.below(30) {
        0 => words.truncate(at),
        1 => words.insert(at, word("$k", rng)),
        2 => mutate::bytes(&mut words[at], 16, rng),
        3 => return [words.join(&b' '), b"\n".into()].concat(),
        _ => {}
    }
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    words.iter().for_each(|it| bytes.extend([format!("${}\r\n", it.len()).as_bytes(), it, b"\r\n"].concat()));
    if rng.chance(1, 80) {
        mutate::bytes(&mut bytes, usize::MAX, rng);
    }
    bytes
}
