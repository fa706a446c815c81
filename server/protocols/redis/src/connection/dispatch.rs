//! Decides what becomes of a request, and runs MULTI, EXEC and WATCH.

use super::Connection;
use crate::Bytes;
use crate::args::Args;
use crate::commands::{self, Access, Command, keys};
use crate::fault::{Answer, Fault, Step, ensure, formatted, refused, wrong_arity};
use crate::limits::ITEM_BYTES;
use crate::reply::{OK, Reply};
use crate::request::violation;
use crate::transaction::{Call, Work};
use orrery_base::Result;
use orrery_base::task::lock;
use orrery_gateway::{Gateway, Moved};
use std::sync::Arc;
use std::sync::atomic::Ordering;

const PIPELINE_CALL_COUNT: usize = 512;

/// The commands since MULTI.
#[derive(Default)]
pub(super) struct Multi {
    pub(super) calls: Vec<Call>,
    pub(super) byte_count: usize,
    pub(super) has_failed: bool,
}

fn byte_count(words: &[Bytes]) -> usize {
    words.iter().map(|it| it.len() + ITEM_BYTES).sum::<usize>() + size_of::<Call>()
}

impl<G: Gateway> Connection<'_, G> {
    pub(super) async fn dispatch(&mut self, mut args: Vec<Bytes>) -> Result<()> {
        let name = args.remove(0);
        // A web page can make a browser send a request to this port, with commands as its body.
        if name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:") {
            return Err(violation("this port does not speak HTTP"));
        }
        let call = match self.accept(&name, args.len()).await {
            Ok(command) => Call { command, db: self.state.db, args },
            Err(fault) => return self.refuse(fault).await,
        };
        if self.must_move_for(&call) {
            self.run_pending().await?;
            self.send().await?;
            match Box::pin(self.move_to_leader(&call)).await {
                Ok(Moved::No) => {}
                Ok(Moved::AndEnded) => {
                    self.state.has_quit = true;
                    return Ok(());
                }
                Err(error) => return self.refuse(error.into()).await,
            }
        }
        let Command { name, access, handler, .. } = *call.command;
        lock(&self.client.labels).command = name;
        if let Some(multi) =
            self.state.multi.as_mut().filter(|_| !matches!(name, "exec" | "discard" | "quit" | "reset"))
        {
            multi.byte_count += byte_count(&call.args);
            multi.calls.push(call);
            self.reply(Reply::Status("QUEUED".into()));
        } else if handler.is_none() {
            self.run_pending().await?;
            let reply = if name == "exec" {
                Box::pin(self.exec()).await?
            } else {
                Box::pin(self.run_own(&call)).await?
            };
            // No message may follow the end of its subscription.
            if name.ends_with("unsubscribe") {
                self.write_messages();
            }
            self.reply(reply);
        } else {
            let may_block = access == Access::Blocking || name == "xread";
            if may_block {
                self.run_pending().await?;
                self.send().await?;
            }
            self.state.pending.push(Call { command: commands::stream_reads::variant(&call), ..call });
            if may_block || self.state.pending.len() == PIPELINE_CALL_COUNT {
                self.run_pending().await?;
            }
        }
        Ok(())
    }

    async fn refuse(&mut self, fault: Fault) -> Result<()> {
        self.run_pending().await?;
        self.state.multi.iter_mut().for_each(|multi| multi.has_failed = true);
        self.reply(fault.into());
        Ok(())
    }

    /// The command, if the client may send it now.
    async fn accept(&mut self, name: &[u8], arg_count: usize) -> Step<&'static Command> {
        let command = commands::find(name)?;
        let name = command.name;
        if !command.takes(arg_count) {
            return Err(wrong_arity(name));
        }
        if self.backend.is_none() && !matches!(name, "auth" | "hello" | "quit" | "reset") {
            Box::pin(self.log_in_by_default()).await?;
        }
        if self.state.multi.is_some() && matches!(name, "multi" | "watch" | "auth" | "hello") {
            return Err(refused("ERR Command not allowed inside a transaction"));
        }
        if self.is_only_subscriber()
            && !name.ends_with("subscribe")
            && !matches!(name, "ping" | "quit" | "reset")
        {
            return Err(formatted(format!("ERR Can't execute '{name}' while subscribed in RESP 2")));
        }
        if self.backend.is_some()
            && !matches!(name, "auth" | "hello" | "quit" | "reset" | "multi" | "exec" | "discard")
        {
            self.backend().pace().await?;
        }
        Ok(command)
    }

    /// Runs a command that concerns the connection or the server.
    async fn run_own(&mut self, call: &Call) -> Result<Reply> {
        let args = Args { name: call.command.name, rest: &call.args };
        // Channels exist only on the leader, and are for those who may read the keys.
        if matches!(args.name, "subscribe" | "psubscribe" | "pubsub")
            && let error @ Reply::Error(_) =
                self.run_internal(&keys::FINGERPRINTS, &[Bytes::default()]).await?
        {
            return Ok(error);
        }
        let answer = match args.name {
            "watch" => return self.watch(args.rest).await,
            "auth" => self.auth(args).await,
            "hello" => self.hello(args).await,
            "config" => self.config(args).await,
            "client" => self.client_command(args).await,
            _ => self.run_immediate(args),
        };
        Ok(answer.unwrap_or_else(Reply::from))
    }

    fn run_immediate(&mut self, mut args: Args<'_>) -> Answer {
        match args.name {
            "subscribe" | "psubscribe" => return self.subscribe(args),
            "unsubscribe" | "punsubscribe" => return Ok(self.unsubscribe(args)),
            "pubsub" => return self.pubsub(args),
            "reset" => return Ok(self.reset()),
            "multi" => self.state.multi = Some(Multi::default()),
            "discard" => {
                ensure(self.state.multi.take().is_some(), refused("ERR DISCARD without MULTI"))?;
                self.unwatch();
            }
            "unwatch" => self.unwatch(),
            "quit" => self.state.has_quit = true,
            "select" => {
                self.state.db = args.database()?;
                lock(&self.client.labels).db = self.state.db;
            }
            _ => return self.inform(args),
        }
        Ok(OK)
    }

    async fn exec(&mut self) -> Result<Reply> {
        let Some(Multi { mut calls, has_failed, .. }) = self.state.multi.take() else {
            return Ok(refused("ERR EXEC without MULTI").into());
        };
        if has_failed {
            self.unwatch();
            return Ok(refused("EXECABORT Transaction discarded because of previous errors.").into());
        }
        let mut db = self.state.db;
        for call in &mut calls {
            if let name @ "select" = call.command.name {
                db = Args { name, rest: &call.args }.database().unwrap_or(db);
            }
            call.db = db;
        }
        let work = Arc::new(Work { calls, watched: Some(self.state.watched.clone()) });
        let mut reply = self.run(work.clone()).await?;
        self.unwatch();
        let Reply::Array(replies) = &mut reply else { return Ok(reply) };
        let mut byte_count = 0;
        for (call, reply) in work.calls.iter().zip(replies) {
            if call.command.handler.is_none() {
                *reply = self.run_own(call).await?;
                byte_count += reply.byte_count();
                crate::sql::check_size(byte_count)?;
            }
        }
        Ok(reply)
    }

    /// It registers before it reads, so no commit falls between the two.
    async fn watch(&mut self, keys: &[Bytes]) -> Result<Reply> {
        let (db, mut new) = (self.state.db, keys.to_vec());
        new.retain(|it| !self.state.watched.contains_key(&(db, it.clone())));
        for key in &new {
            lock(&self.hub.watchers).add(&(db, key.clone()), &self.client);
            self.state.watched.insert((db, key.clone()), None);
            self.state.watched_bytes += key.len() + 8 * ITEM_BYTES;
        }
        let read = self.run_internal(&keys::FINGERPRINTS, &new).await?;
        let Reply::Array(fingerprints) = read else { return Ok(read) };
        for (key, fingerprint) in new.into_iter().zip(fingerprints) {
            if let Reply::Integer(fingerprint) = fingerprint {
                self.state.watched.insert((db, key), Some(fingerprint));
            }
        }
        Ok(OK)
    }

    pub(super) fn unwatch(&mut self) {
        std::mem::take(&mut self.state.watched)
            .keys()
            .for_each(|it| lock(&self.hub.watchers).remove(it, &self.client));
        self.state.watched_bytes = 0;
        self.client.has_stale_watch.store(false, Ordering::SeqCst);
    }

    /// The login stays: a connection without one would count against no limit.
    fn reset(&mut self) -> Reply {
        self.unwatch();
        self.unsubscribe_all();
        self.write_messages();
        let (state, mut labels) = (&mut self.state, lock(&self.client.labels));
        (state.multi, state.db, state.is_resp3, state.is_silent, state.skipped_count) = Default::default();
        (labels.name, labels.db) = Default::default();
        Reply::Status("RESET".into())
    }
}
