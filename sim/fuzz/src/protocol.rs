//! A client's side of a conversation in PostgreSQL's protocol: messages changed, left out, repeated and put out of order, arriving in
//! pieces of any size. Whatever came, the answers are whole messages, none is XX000, and the next client finds no lock left.

use crate::mock::{OnTheSpot, Pipe};
use crate::{Tally, mutate};
use orrery_base::rng::Rng;
use orrery_base::{Error, Result};
use orrery_drivers::{Driver, MemoryDriver};
use orrery_engine::{Database, DatabaseOptions};
use orrery_wire::startup::{self, Opening};
use orrery_wire::{Backend, CancelKey, Channel, scram};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

/// Its type byte (none for the first packets) and its body.
type Message = (&'static str, Vec<u8>);

const SCHEMA: &str =
    "create table t (id int primary key, a text); insert into t values (1, 'a'), (2, null), (3, 'c')";
/// Lines of a type's number, a text, and its binary form in hexadecimal.
const VALUES: &str = include_str!("../../../core/sql/src/binary/golden.tsv");

/// One iteration.
///
/// # Errors
/// A finding.
pub fn iteration(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let disk = Arc::new(MemoryDriver::new());
    let database =
        disk.run(Database::open(disk.hooks(), DatabaseOptions::default())).map_err(|it| it.to_string())?;
    let talk = |input: &[u8], rng: &mut Rng| {
        let mut output = Vec::new();
        let channel = Channel::new(Pipe { input, output: &mut output, rng });
        let ended =
            std::pin::pin!(serve(channel, &database, &disk)).poll(&mut Context::from_waker(Waker::noop()));
        let Poll::Ready(ended) = ended else {
            return Err("it waits, although its input has ended".to_owned());
        };
        Ok(errors_in(&output)?
            .into_iter()
            .chain(ended.err().map(|it| it.code().to_string()))
            .collect::<Vec<_>>())
    };
    let must_pass = |sql: &str, rng: &mut Rng| match &talk(
        &encode(&[hello("u"), query(sql), ("X", Vec::new())]),
        rng,
    )?[..]
    {
        [] => Ok(()),
        codes => Err(format!("{sql}: {codes:?}")),
    };
    must_pass(SCHEMA, rng)?;
    for code in talk(&changed(conversation(rng), rng), rng)? {
        if code.starts_with("XX") {
            return Err(format!("an error {code}"));
        }
        *tally.entry(code).or_default() += 1;
    }
    must_pass("lock t nowait; select count(*) from t", rng)
}

fn hello(user: &str) -> Message {
    ("", format!("\0\x03\0\x02user\0{user}\0options\0-c datestyle=iso\0\0").into())
}

fn query(sql: &str) -> Message {
    ("Q", format!("{sql}\0").into())
}

fn conversation(rng: &mut Rng) -> Vec<Message> {
    let message = |tag, body: &[u8]| (tag, body.to_vec());
    if rng.chance(1, 10) {
        let (tls, first) =
            (message("", b"\x04\xd2\x16\x2f"), message("p", b"SCRAM-SHA-256\0\0\0\0\x09n,,n=,r=a"));
        return vec![tls, hello("guest"), first, message("p", b"c=biws,r=a,p=AAAA")]
            .split_off(rng.below(2) as usize);
    }
    let mut all = vec![hello("u")];
    for _ in 0..12 {
        all.extend(match rng.below(7) {
            0 => vec![query(rng.pick::<&str>(&["begin", "commit", "savepoint s", "rollback to s", "discard all", "execute s(1)"]))],
            1 => vec![query("listen c; notify c, 'x'; set client_encoding = latin1; update t set a = a || 'x' returning *")],
            2 => vec![query("copy t from stdin"), message("d", b"7\tseven\n"), message("c", b""), query("copy t to stdout")],
            3 => {
                let rows = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\x04\0\0\0\x08\0\0\0\x01x\xff\xff";
                vec![query("copy t from stdin binary"), message("d", rows), message("c", b"")]
            }
            4 => vec![
                message("C", b"Ss\0"),
                message("P", b"s\0select * from t where id >= $1\0\0\0"),
                message("D", b"Ss\0"),
                message("B", b"p\0s\0\0\0\0\x01\0\0\0\x011\0\x02\0\x01\0\0"),
                message("E", b"p\0\0\0\0\x01"),
                message("H", b""),
                message("E", b"p\0\0\0\0\x01"),
            ],
            _ => echo(rng),
        });
    }
    all
}

/// A value of some type goes in and comes back, each way as text or binary.
fn echo(rng: &mut Rng) -> Vec<Message> {
    let fields: Vec<&str> = rng.pick(&VALUES.lines().collect::<Vec<_>>()).split('\t').collect();
    let (oid, [given, wanted]) =
        (fields[0].parse::<u32>().expect("a number"), [(); 2].map(|()| rng.below(2) as u8));
    let bytes = (0..fields[2].len() / 2)
        .map(|at| u8::from_str_radix(&fields[2][2 * at..][..2], 16).expect("hexadecimal"));
    let mut value: Vec<u8> = if given == 1 { bytes.collect() } else { fields[1].into() };
    if rng.chance(1, 2) {
        mutate::bytes(&mut value, 16, rng);
    }
    vec![
        ("P", [&b"\0select $1\0\0\x01"[..], &oid.to_be_bytes()].concat()),
        (
            "B",
            [
                &[0, 0, 0, 1, 0, given, 0, 1][..],
                &(value.len() as u32).to_be_bytes(),
                &value,
                &[0, 1, 0, wanted],
            ]
            .concat(),
        ),
        ("D", b"P\0".into()),
        ("E", vec![0; 5]),
        ("S", Vec::new()),
    ]
}

fn changed(mut messages: Vec<Message>, rng: &mut Rng) -> Vec<u8> {
    for _ in 0..rng.below(5) {
        let [one, other] = [(); 2].map(|()| rng.below(messages.len() as u64) as usize);
        match rng.below(4) {
            0 => messages.swap(one, other),
            1 => messages[one] = messages[other].clone(),
            _ => mutate::bytes(&mut messages[one].1, 16, rng),
        }
    }
    let mut bytes = encode(&messages);
    match rng.below(8) {
        0 => mutate::bytes(&mut bytes, usize::MAX, rng),
        1 => bytes.truncate(rng.below(bytes.len() as u64) as usize),
        _ => {}
    }
    bytes
}

fn encode(messages: &[Message]) -> Vec<u8> {
    messages
        .iter()
        .flat_map(|(tag, body)| [tag.as_bytes(), &(body.len() as u32 + 4).to_be_bytes(), body].concat())
        .collect()
}

/// The SQLSTATEs in the answers.
fn errors_in(mut output: &[u8]) -> Result<Vec<String>, String> {
    let mut codes = Vec::new();
    // Refusals of encryption are single bytes.
    while let [b'N', rest @ ..] = output {
        output = rest;
    }
    while let [tag, rest @ ..] = output {
        let length = rest.first_chunk().map_or(0, |length| u32::from_be_bytes(*length) as usize);
        let body = rest.get(4..length).ok_or("an answer is no whole message")?;
        let code =
            body.split(|&byte| byte == 0).find_map(|field| field.strip_prefix(b"C")).filter(|_| *tag == b'E');
        codes.extend(code.map(|code| String::from_utf8_lossy(code).into_owned()));
        output = &rest[length..];
    }
    Ok(codes)
}

async fn serve(mut channel: Channel<Pipe<'_>>, database: &Database, disk: &Arc<MemoryDriver>) -> Result<()> {
    let Opening::Login(login) = startup::opening(&mut channel, false).await? else { return Ok(()) };
    if login.user == "guest" {
        let challenge = scram::Challenge {
            user: "guest",
            verifier: None,
            nonce: [0; 18],
            decoy_key: &[],
            end_point: None,
        };
        scram::authenticate(&mut channel, &challenge).await?;
        return Err(Error::internal("somebody without a password came in"));
    }
    let session = database.session();
    session.serve(&login.settings, None)?;
    Backend::new(channel, session, OnTheSpot::new(disk))
        .serve(&CancelKey { process: 1, secret: vec![0; 4] })
        .await
}
