//! EVAL and SCRIPT. A script's commands are part of its transaction. As in Redis, an error of the script keeps its earlier writes; a
//! timeout or an error of the database undoes them.

use super::prelude::*;
use super::{Access, sandbox};
use crate::limits::{SCRIPT_BYTES_MAX, SCRIPT_CACHE_BYTES_MAX, SCRIPT_MICROS_MAX, VALUE_BYTES_MAX};
use crate::lua::{Lua, Stop};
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

const REPLY_DEPTH_MAX: usize = 64;

/// Sources by their digests. It is emptied when it is full, and clients then send their scripts again.
#[derive(Default)]
pub(crate) struct Scripts {
    sources: BTreeMap<String, Bytes>,
    byte_count: usize,
}

impl Scripts {
    fn get(&self, digest: &[u8]) -> Option<Bytes> {
        self.sources.get(&shown(digest).to_ascii_lowercase()).cloned()
    }

    fn add(&mut self, source: &Bytes) -> String {
        let digest: String = Sha1::digest(source).iter().map(|it| format!("{it:02x}")).collect();
        if !self.sources.contains_key(&digest) {
            if self.byte_count > SCRIPT_CACHE_BYTES_MAX {
                *self = Scripts::default();
            }
            self.byte_count += source.len() + digest.len() + size_of::<(String, Bytes)>();
            self.sources.insert(digest.clone(), source.clone());
        }
        digest
    }
}

async fn time(txn: &mut Txn<'_>, _: Args<'_>) -> Answer {
    let now = txn.clock();
    Ok(Reply::array([now / 1_000_000, now % 1_000_000].map(|it| it.to_string())))
}

async fn manage(txn: &mut Txn<'_>, mut args: Args<'_>) -> Answer {
    txn.check_privilege().await?;
    let scripts = &txn.hub.scripts;
    match (&*args.keyword().unwrap_or_default(), args.rest) {
        ("load", [source]) => match run(txn, source, [Reply::Null, Reply::Null]).await? {
            error @ Reply::Error(_) => Ok(error),
            _ => Ok(lock(scripts).add(source).into()),
        },
        ("exists", digests) => Ok(Reply::array(digests.iter().map(|it| lock(scripts).get(it).is_some()))),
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
    let lists = [keys, values].map(Reply::array);
    if !args.name.starts_with("evalsha") {
        return run(txn, word, lists).await.inspect(|_| drop(lock(&txn.hub.scripts).add(word)));
    }
    let source = lock(&txn.hub.scripts).get(word).ok_or(refused("NOSCRIPT No matching script."))?;
    run(txn, &source, lists).await
}

async fn run(txn: &mut Txn<'_>, source: &Bytes, [keys, values]: [Reply; 2]) -> Answer {
    ensure(source.len() <= SCRIPT_BYTES_MAX, refused("ERR the script is too long"))?;
    let (db, may_write, deadline) = (txn.db, txn.is_writing, txn.clock() + SCRIPT_MICROS_MAX);
    let too_large = || Fault::from(exceeded("the script's data is too large or too deep"));
    let mut lua = Lua::new(sandbox::PROGRAM, txn.memory_limit_bytes());
    let (script, libraries) = (sandbox::adapted(source).into(), Reply::array(sandbox::libraries_of(source)));
    let seed = txn.rng.next_u64() as i64;
    let mut input = Some(Reply::Array(vec![Reply::Bulk(script), seed.into(), keys, values, libraries]));
    while txn.clock() < deadline {
        let mut encoded = Vec::new();
        if let Some(input) = &input {
            txn.charge(input.byte_count())?;
            input.encode(false, &mut encoded);
        }
        match lua.resume(input.take().map(|_| &encoded[..])) {
            Stop::Paused => txn.count_step().await,
            Stop::Yielded(words) => match call(txn, db, may_write, words).await {
                error @ Err(Fault::Engine(_)) => return error,
                answer => input = Some(answer.unwrap_or_else(Reply::from)),
            },
            Stop::Returned(items) => return reply_of(&mut &items[..], REPLY_DEPTH_MAX).ok_or_else(too_large),
            Stop::Failed => return Err(too_large()),
        }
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

/// Reads what `encode` of the sandbox has written.
fn reply_of(items: &mut &[Bytes], depth: usize) -> Option<Reply> {
    let (tag, body) = items.split_off_first()?.split_first()?;
    let line = || String::from_utf8_lossy(body).replace(['\r', '\n'], " ").into();
    Some(match tag {
        b'$' => Reply::Bulk(body.into()),
        b':' => args::integer(body)?.into(),
        b'+' => Reply::Status(line()),
        b'-' => Reply::Error(line()),
        b'*' => Reply::Array(
            (0..args::integer(body)?)
                .map(|_| reply_of(items, depth.checked_sub(1)?))
                .collect::<Option<_>>()?,
        ),
        _ => Reply::Null,
    })
}
