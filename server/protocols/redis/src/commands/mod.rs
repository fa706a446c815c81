//! The table of commands. Each file here lists its own.

/// Lines of a name, the number of arguments, an [`Access`], and a handler with its further arguments.
macro_rules! commands {
    ($($name:literal, $counts:pat, $access:ident, $handler:ident $(($($more:expr),*))?;)*) => {
        [$($crate::commands::Command {
            name: $name,
            takes: |count| matches!(count, $counts),
            access: $crate::commands::Access::$access,
            handler: Some(|txn, args| Box::pin($handler(txn, args $($(, $more)*)?))),
        }),*]
    };
}

mod bits;
pub(crate) mod expiry;
mod hashes;
pub(crate) mod keys;
mod lists;
mod members;
mod pops;
mod ranks;
mod scan;
pub(crate) mod scripts;
mod set_algebra;
mod sets;
mod sort;
mod sorted_ranges;
mod sorted_sets;
mod stream_groups;
mod stream_info;
mod stream_pending;
pub(crate) mod stream_reads;
mod streams;
mod strings;

use crate::args::Args;
use crate::fault::{Answer, Step, formatted, shown};
use crate::keyspace::Txn;
use orrery_base::BoxFuture;
use std::collections::BTreeMap;
use std::sync::LazyLock;

const NAME_BYTES_MAX: usize = 24;

/// What a command needs. Each includes those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Access {
    Read,
    /// It reads, on a cluster's leader.
    Leader,
    Write,
    Blocking,
}

type Handler = for<'a, 'b> fn(&'a mut Txn<'b>, Args<'a>) -> BoxFuture<'a, Answer>;

#[derive(Clone, Copy)]
pub(crate) struct Command {
    pub(crate) name: &'static str,
    pub(crate) access: Access,
    /// `None`: the connection runs it.
    pub(crate) handler: Option<Handler>,
    takes: fn(usize) -> bool,
}

impl Command {
    pub(crate) fn takes(&self, arg_count: usize) -> bool {
        (self.takes)(arg_count)
    }
}

macro_rules! of_connection {
    ($($access:ident, $counts:pat => $($name:literal),*;)*) => {
        [$($(Command { name: $name, access: Access::$access, handler: None, takes: |count| matches!(count, $counts) }),*),*]
    };
}

const OF_CONNECTION: &[Command] = &of_connection! {
    Read, 0 => "discard", "exec", "multi", "reset", "unwatch";
    Read, 1 => "echo", "select";
    Read, 0.. => "command", "hello", "info", "ping", "punsubscribe", "quit", "unsubscribe";
    Read, 1.. => "auth", "client", "config", "function";
    Leader, 1.. => "psubscribe", "pubsub", "subscribe", "watch";
};

static BY_NAME: LazyLock<BTreeMap<&[u8], &Command>> = LazyLock::new(|| {
    let lists = [
        OF_CONNECTION,
        bits::COMMANDS,
        expiry::COMMANDS,
        hashes::COMMANDS,
        keys::COMMANDS,
        lists::COMMANDS,
        members::COMMANDS,
        pops::COMMANDS,
        scan::COMMANDS,
        scripts::COMMANDS,
        set_algebra::COMMANDS,
        sets::COMMANDS,
        sort::COMMANDS,
        sorted_ranges::COMMANDS,
        sorted_sets::COMMANDS,
        stream_groups::COMMANDS,
        stream_info::COMMANDS,
        stream_pending::COMMANDS,
        stream_reads::COMMANDS,
        streams::COMMANDS,
        strings::COMMANDS,
    ];
    lists.into_iter().flatten().map(|it| (it.name.as_bytes(), it)).collect()
});

pub(crate) fn find(name: &[u8]) -> Step<&'static Command> {
    let found = [0; NAME_BYTES_MAX].get_mut(..name.len()).and_then(|lower| {
        lower.copy_from_slice(name);
        lower.make_ascii_lowercase();
        BY_NAME.get(&*lower).copied()
    });
    found.ok_or_else(|| {
        formatted(format!("ERR unknown command '{}': Orrery does not support it", shown(name)))
    })
}

pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    BY_NAME.values().map(|it| it.name)
}

/// What most handlers use.
mod prelude {
    pub(super) use super::Command;
    pub(super) use crate::Bytes;
    pub(super) use crate::args::{self, Args, index_range};
    pub(super) use crate::fault::*;
    pub(super) use crate::keyspace::{Kind, Object, Txn};
    pub(super) use crate::reply::{OK, Reply};
    pub(super) use crate::sql::{Row, bytea};
    pub(super) use orrery_types::datum::Datum::{self, Float8, Int8};
}
