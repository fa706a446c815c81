//! The protocols on the HTTP port. Frames decode the same however they are split. Whatever a request says, the SQL that is made of it
//! parses as one statement, and ends in no XX000. A write that is repeated changes no row.

use crate::{Tally, mutate};
use orrery_base::rng::Rng;
use orrery_base::{Error, Result};
use orrery_drivers::{Driver, MemoryDriver};
use orrery_engine::{Database, DatabaseOptions, Execution, Session};
use orrery_ingest::{Compression, Format, Payload, Precision};
use orrery_neon::websocket::Decoder;
use orrery_rest::{Plan, Statement};

const REQUEST_COUNT: usize = 20;
const TOKENS: &[&str] = &[
    "'",
    "\"",
    "\\",
    "(",
    ")",
    ",",
    ".",
    ";",
    "--",
    "*",
    "=",
    " ",
    "\n",
    "é",
    "%00",
    "->",
    "$1",
    "9223372036854775807",
];
const SCHEMA: &[&str] = &[
    "create table a (id int primary key, t text default 'x', j jsonb)",
    "create table b (id int primary key, a int references a)",
    "insert into a values (1, 'one', '{\"k\": [1]}')",
    "insert into b values (1, 1)",
    "create function f(x int, y text[] default null) returns setof a language sql as 'table a'",
];
const REST: &[(&str, &str, &str)] = &[
    ("GET", "a?select=name:t,j->key->>0,b!inner(*,...a(t))&b.id=in.(1,\"2\")&order=t.desc&offset=1", ""),
    ("GET", "b?select=parent:a(id::text),total:id.sum()&or=(id.gt.1,not.and(a.is.null,id.eq(any).{1}))", ""),
    ("GET", "rpc/f?x=1&t=wfts(english).words&limit=3", ""),
    ("POST", "rpc/f?select=id,b(count)", r#"{"x": 1, "y": ["text"]}"#),
    ("POST", "a?columns=id,t&on_conflict=id", r#"[{"id": 2}, {"id": 3, "t": "text"}]"#),
    ("PATCH", "a?t=not.like.*text*", r#"{"j": {"key": 1}}"#),
    ("PUT", "a?id=eq.5", r#"{"id": 5}"#),
    ("DELETE", "b?id=lt.0&select=a(*)", ""),
];
const LINES: &[u8] = b"# note\nweather,city=a\\ b,kind=c heat=1.5,count=2i,note=\"a \\\"b\",big=3u,fine=t 1001\nweather heat=2\n";
const WRITE_REQUEST: &[u8] = b"\x0a\x25\x0a\x0e\x0a\x08__name__\x12\x02up\x0a\x06\x0a\x01k\x12\x01v\x12\x0b\x09\0\0\0\0\0\0\xf0\x3f\x10\x05";

/// One iteration over WebSocket frames and `/sql`. An error is a finding.
pub fn neon(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let long = [
        &b"\x02\xfe\0\x80mask"[..],
        &[7; 128],
        b"\x89\x82maskhi\x80\xff\0\0\0\0\0\0\0\x03maskend\x88\x80mask",
    ]
    .concat();
    for _ in 0..REQUEST_COUNT {
        let frames = changed(&long, rng);
        let decode = |size| {
            let (mut decoder, mut payload, mut replies) = (Decoder::default(), Vec::new(), Vec::new());
            for piece in frames.clone().chunks_mut(size) {
                let count = decoder.decode(piece, &mut replies);
                payload.extend_from_slice(&piece[..count]);
            }
            (decoder.end(), payload, replies)
        };
        if decode(usize::MAX) != decode(rng.range(1..20) as usize) {
            return Err(format!("splitting changes what {frames:?} means"));
        }
        let url = changed(b"postgresql://user:p%40ss@host:5/db?application_name=x", rng);
        record(orrery_neon::ConnectionString::parse(&String::from_utf8_lossy(&url)).map(drop), tally)?;
        let body = changed(br#"{"queries": [{"query": "select $1", "params": ["1", null]}]}"#, rng);
        record(orrery_neon::Request::parse(|_| None, &body).map(drop), tally)?;
    }
    Ok(())
}

/// One iteration over REST requests. An error is a finding.
pub fn rest(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let target = Target::new(SCHEMA).map_err(|it| it.to_string())?;
    (0..REQUEST_COUNT).try_for_each(|_| record(target.request(rng), tally))
}

/// One iteration over the line protocol and remote write. An error is a finding.
pub fn ingest(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    let target = Target::new(&[]).map_err(|it| it.to_string())?;
    (0..REQUEST_COUNT / 4).try_for_each(|_| record(target.write(rng), tally))
}

struct Target {
    session: Session,
    disk: MemoryDriver,
}

impl Target {
    fn new(schema: &[&str]) -> Result<Target> {
        let disk = MemoryDriver::new();
        let target = Target {
            session: disk.run(Database::open(disk.hooks(), DatabaseOptions::default()))?.session(),
            disk,
        };
        schema
            .iter()
            .try_for_each(|it| target.run(Statement { sql: it.to_string(), params: Vec::new() }).map(drop))?;
        Ok(target)
    }

    /// Returns how many rows it has changed.
    fn run(&self, Statement { sql, params }: Statement) -> Result<Option<u64>> {
        // A cast's word need not be a type's name.
        let unparsed =
            |error| if sql.contains("CAST(t") { error } else { Error::internal(format!("{sql}: {error}")) };
        match self.disk.run(self.session.execute(&self.session.prepare(&sql).map_err(unparsed)?, params))? {
            Execution::Done(tag) => Ok(tag.row_count),
            Execution::Rows(mut rows) => loop {
                let (rest, Some(_)) = self.disk.run(rows.next_batch())? else { return Ok(None) };
                rows = rest;
            },
        }
    }

    fn request(&self, rng: &mut Rng) -> Result<()> {
        let (method, url, body) = rng.pick(REST);
        let prefer =
            *rng.pick(&["count=exact", "return=representation,missing=default,resolution=merge-duplicates"]);
        let (url, header) =
            (changed(url.as_bytes(), rng), |name: &str| (name == "prefer").then(|| prefer.to_owned()));
        let request = orrery_rest::Request::parse(
            method,
            &String::from_utf8_lossy(&url),
            header,
            changed(body.as_bytes(), rng),
            &["public".to_owned()],
        )?;
        let plan = Plan::new(&request, &*self.disk.run(self.session.catalog())?)?;
        plan.count.into_iter().chain([plan.statement]).try_for_each(|it| self.run(it).map(drop))
    }

    fn write(&self, rng: &mut Rng) -> Result<()> {
        let length = WRITE_REQUEST.len() as u8;
        let (format, compression, bytes) = match rng.chance(1, 2) {
            true => (Format::Lines(Precision::parse("ns")?), Compression::None, LINES.to_vec()),
            // One literal.
            false => (
                Format::Prometheus,
                Compression::Snappy,
                [&[length, (length - 1) << 2], WRITE_REQUEST].concat(),
            ),
        };
        let payload = Payload { format, compression, bytes: changed(&bytes, rng) };
        let (tables, skipped) = payload.decode(&*self.disk.run(self.session.catalog())?, 0, None)?;
        for table in tables {
            while let Some(sql) = table.missing_definition(&*self.disk.run(self.session.catalog())?)? {
                self.run(Statement { sql, params: Vec::new() })?;
            }
            for params in table.batches().iter().map(|batch| table.parameters(batch)) {
                self.run(Statement { sql: table.upsert(), params: params.clone() })?;
                if self.run(Statement { sql: table.upsert(), params })? != Some(0) {
                    return Err(Error::internal("a repeated write has changed a row"));
                }
            }
        }
        skipped.first_error.map_or(Ok(()), Err)
    }
}

fn changed(valid: &[u8], rng: &mut Rng) -> Vec<u8> {
    let mut bytes = valid.to_vec();
    for _ in 0..rng.below(3) {
        let at = rng.below(bytes.len() as u64 + 1) as usize;
        match rng.below(6) {
            0 if !bytes.is_empty() => mutate::bytes(&mut bytes, valid.len(), rng),
            1 => bytes.truncate(at),
            2 if at < bytes.len() => bytes[at] ^= 1 << rng.below(8),
            _ => drop(bytes.splice(at..at, rng.pick(TOKENS).bytes())),
        }
    }
    bytes
}

fn record(outcome: Result<()>, tally: &mut Tally) -> Result<(), String> {
    match outcome {
        Err(error) if error.code().as_str().starts_with("XX") => return Err(error.to_string()),
        _ => {
            *tally
                .entry(outcome.map_or_else(|it| it.code().to_string(), |()| "accepted".to_owned()))
                .or_default() += 1
        }
    }
    Ok(())
}
