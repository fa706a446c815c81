//! EVAL and SCRIPT. A script's commands are part of its transaction. As in Redis, an error of the script keeps its earlier writes; a
//! timeout or an error of the database undoes them.

use super::Access;
use super::prelude::*;
use crate::limits::{
    SCRIPT_BYTES_MAX, SCRIPT_CACHE_BYTES_MAX, SCRIPT_MEMORY_BYTES_MAX, SCRIPT_MICROS_MAX, VALUE_BYTES_MAX,
};
use crate::lua::{Input, Interpreter, Output, Script};
use crate::transaction::Call;
use orrery_base::task::lock;
use sha1::{Digest, Sha1};
use std::collections::BTreeMap;

pub(super) const COMMANDS: &[Command] = &commands! {
    "eval", 2.., Write, evaluate;
    "eval_ro", 2.., Read, evaluate;
    "evalsha", 2.., Write, evaluate;
    "evalsha_ro", 2.., Read, evaluate;
    "script", 1.., Read, manage;
    "time", 0, Read, time;
};

/// Writes run one at a time, so more are needed only by scripts that read.
const IDLE_INTERPRETER_COUNT_MAX: usize = 4;

/// Sources by their digests. It is emptied when it is full, and clients then send their scripts again.
#[derive(Default)]
pub(crate) struct Scripts {
    sources: BTreeMap<String, Bytes>,
    byte_count: usize,
    /// Each has compiled the scripts that it has run.
    idle: Vec<Interpreter>,
}

impl Scripts {
    fn add(&mut self, digest: &str, source: &Bytes) {
        if !self.sources.contains_key(digest) {
            if self.byte_count > SCRIPT_CACHE_BYTES_MAX {
                *self = Scripts::default();
            }
            self.byte_count += source.len() + digest.len() + size_of::<(String, Bytes)>();
            self.sources.insert(digest.to_owned(), source.clone());
        }
    }
}

pub(crate) fn digest_of(source: &[u8]) -> String {
    let nibbles = Sha1::digest(source).into_iter().flat_map(|byte| [byte >> 4, byte & 15]);
    nibbles.filter_map(|nibble| char::from_digit(nibble.into(), 16)).collect()
}

async fn time(txn: &mut Txn<'_>, _: Args<'_>) -> Answer {
    let now = txn.clock();
    Ok(Reply::array([now / 1_000_000, now % 1_000_000].map(|it| it.to_string())))
}

async fn manage(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    txn.check_privilege().await?;
    let scripts = &txn.hub.scripts;
    match (&*args.keyword().unwrap_or_default(), args.rest) {
        ("load", [source]) => {
            let digest = digest_of(source);
            if let error @ Reply::Error(_) = run(txn, &digest, source, None).await? {
                return Ok(error);
            }
            lock(scripts).add(&digest, source);
            Ok(digest.into())
        }
        ("exists", digests) => Ok(Reply::array(
            digests
                .iter()
                .map(|digest| lock(scripts).sources.contains_key(&shown(digest).to_ascii_lowercase())),
        )),
        ("flush", [] | [_]) => {
            *lock(scripts) = Scripts::default();
            Ok(OK)
        }
        (other, _) => Err(unsupported(args.name, other)),
    }
}

async fn evaluate(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    txn.check_privilege().await?;
    let (word, key_count) = (args.word()?, args.at_least(0, "ERR Number of keys can't be negative")?);
    let lists = args.rest.split_at_checked(key_count as usize);
    let (keys, values) = lists.ok_or(refused("ERR Number of keys can't be greater than number of args"))?;
    let arguments = Some([keys, values].map(<[Bytes]>::to_vec));
    let check_flags = |source: &[u8]| {
        let declares_writes = source.starts_with(b"#!") && may_write(source)?;
        ensure(
            !(declares_writes && args.name.ends_with("_ro")),
            refused("ERR Can not execute a script with write flag using *_ro command."),
        )
    };
    if !args.name.starts_with("evalsha") {
        check_flags(word)?;
        let digest = digest_of(word);
        return run(txn, &digest, word, arguments)
            .await
            .inspect(|_| lock(&txn.hub.scripts).add(&digest, word));
    }
    let digest = shown(word).to_ascii_lowercase();
    let source = lock(&txn.hub.scripts).sources.get(&digest).cloned();
    let source = source.ok_or(refused("NOSCRIPT No matching script."))?;
    check_flags(&source)?;
    run(txn, &digest, &source, arguments).await
}

/// Reads the first line, if that is like `#!lua flags=no-writes`.
fn may_write(source: &[u8]) -> Step<bool> {
    let Some(rest) = source.strip_prefix(b"#!") else { return Ok(true) };
    let line = &rest[..memchr::memchr(b'\n', rest).ok_or(refused("ERR Invalid script shebang"))?];
    let mut words = line.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    ensure(words.next() == Some(b"lua"), refused("ERR Unexpected engine in script shebang"))?;
    let mut may_write = true;
    for word in words {
        let flags = word.strip_prefix(b"flags=").ok_or(refused("ERR Unknown lua shebang option"))?;
        for flag in flags.split(|byte| *byte == b',') {
            match flag {
                b"no-writes" => may_write = false,
                // These are about eviction, Redis's replicas and its Cluster.
                b"" | b"allow-oom" | b"allow-stale" | b"no-cluster" | b"allow-cross-slot-keys" => {}
                _ => return Err(refused("ERR Unexpected flag in script shebang")),
            }
        }
    }
    Ok(may_write)
}

/// An interpreter that is left in the middle of a script is dropped, which ends it.
async fn run(txn: &mut Txn<'_>, digest: &str, source: &Bytes, arguments: Option<[Vec<Bytes>; 2]>) -> Answer {
    ensure(source.len() <= SCRIPT_BYTES_MAX, refused("ERR the script is too long"))?;
    let db = txn.db;
    let may_write = may_write(source)? && txn.is_writing;
    let deadline = txn.clock() + SCRIPT_MICROS_MAX;
    txn.charge(
        arguments.iter().flatten().flatten().map(|word| word.len() + crate::limits::ITEM_BYTES).sum(),
    )?;
    let idle = lock(&txn.hub.scripts).idle.pop();
    let mut interpreter = idle.map_or_else(Interpreter::new, Ok)?;
    let mut input = Input::Run(Script {
        digest: digest.to_owned(),
        source: source.clone(),
        arguments,
        seed: txn.rng.next_u64() as u32,
        memory_bytes_max: txn.memory_limit_bytes().unwrap_or(usize::MAX).min(SCRIPT_MEMORY_BYTES_MAX),
    });
    while txn.clock() < deadline {
        input = match interpreter.resume(input) {
            Output::Paused => {
                txn.count_step().await;
                Input::GoOn
            }
            Output::Command(words) => match call(txn, db, may_write, words).await {
                error @ Err(Fault::Engine(_)) => return error,
                answer => {
                    let reply = answer.unwrap_or_else(Reply::from);
                    txn.charge(reply.byte_count())?;
                    Input::Reply(reply)
                }
            },
            Output::Finished { reply, is_reusable } => {
                let mut scripts = lock(&txn.hub.scripts);
                if is_reusable && scripts.idle.len() < IDLE_INTERPRETER_COUNT_MAX {
                    scripts.idle.push(interpreter);
                }
                return reply.ok_or_else(|| exceeded("the script's data is too large or too deep").into());
            }
        };
    }
    Err(exceeded("the script ran for too long").into())
}

async fn call(txn: &mut Txn<'_>, db: i64, may_write: bool, mut args: Vec<Bytes>) -> Answer {
    txn.charge(args.iter().map(|it| it.len() + crate::limits::ITEM_BYTES).sum())?;
    let command = super::find(&args.remove(0))?;
    let name = command.name;
    match (name, &args[..]) {
        ("ping", []) => return Ok(Reply::Status("PONG".into())),
        ("ping" | "echo", [text]) => return Ok(text.into()),
        _ => {}
    }
    if command.handler.is_none() || name.starts_with("eval") || name == "script" {
        return Err(formatted(format!("ERR '{name}' is not allowed from scripts")));
    }
    if !command.takes(args.len()) {
        return Err(wrong_arity(name));
    }
    ensure(
        may_write || command.access == Access::Read,
        refused("ERR Write commands are not allowed from read-only scripts."),
    )?;
    ensure(args.iter().all(|it| it.len() <= VALUE_BYTES_MAX), refused("ERR an argument is too long"))?;
    txn.run_call(&Call { command, db, args }).await
}
