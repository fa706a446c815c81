//! A Lua state with Redis's libraries, and the scripts that it has compiled.

use super::{Input, Link, Output, Script, bit, failure, json, message_pack, patterns, random, values};
use crate::commands::scripts::digest_of;
use crate::reply::Reply;
use mlua::chunk::ChunkMode;
use mlua::{Function, HookTriggers, Lua, LuaOptions, LuaString, StdLib, Table, Value, VmState};
use std::cell::Cell;
use std::rc::Rc;

/// Any instruction may be a call that works through a large string or table, so the pauses are close together.
const INSTRUCTIONS_PER_PAUSE: u32 = 128;
/// A larger state is not kept, whether compiled scripts or garbage have filled it.
const REUSABLE_BYTES_MAX: usize = 16 << 20;

pub(super) struct State {
    lua: Lua,
    link: Rc<Link>,
    random: Rc<Cell<random::Generator>>,
    budget: Rc<Cell<Budget>>,
    /// The globals of scripts, which they cannot change.
    environment: Table,
    /// Functions by digest.
    compiled: Table,
    /// Takes a function, `KEYS` and `ARGV`. Returns whether the function has succeeded, and its result or its error.
    runner: Function,
}

/// Lua 5.1 collects when its heap has doubled, and not when an allocation fails. So garbage is collected on the way to the limit.
#[derive(Clone, Copy)]
struct Budget {
    limit_bytes: usize,
    collection_bytes: usize,
}

impl Budget {
    /// The next collection is halfway to the limit.
    fn new(used_bytes: usize, limit_bytes: usize) -> Budget {
        Budget { limit_bytes, collection_bytes: used_bytes.midpoint(limit_bytes) }
    }
}

impl State {
    pub fn new(link: &Rc<Link>) -> mlua::Result<State> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::new())?;
        let random = Rc::default();
        let native = lua.create_table()?;
        native.set("bit", bit::library(&lua)?)?;
        native.set("cjson", json::library(&lua, link)?)?;
        native.set("cmsgpack", message_pack::library(&lua, link)?)?;
        native.set("patterns", patterns::library(&lua, link)?)?;
        native.set("random", random::library(&lua, &random)?)?;
        native.set("sha1hex", lua.create_function(|_, text: LuaString| Ok(digest_of(&text.as_bytes())))?)?;
        native.set("plain_error", lua.create_function(plain_error)?)?;
        let own = link.clone();
        native.set("is_ending", lua.create_function(move |_, ()| Ok(own.is_ending.get()))?)?;
        let own = link.clone();
        native.set(
            "command",
            lua.create_function(move |lua, (words, count, raises)| {
                command(lua, &own, &words, count, raises)
            })?,
        )?;
        let (environment, runner) =
            lua.load(include_str!("sandbox.lua")).set_name("=sandbox").call(native)?;
        let own = link.clone();
        let triggers = HookTriggers::new().every_nth_instruction(INSTRUCTIONS_PER_PAUSE);
        let budget = Rc::new(Cell::new(Budget::new(usize::MAX, usize::MAX)));
        let watched = budget.clone();
        lua.set_global_hook(triggers, move |lua, _| {
            if lua.used_memory() > watched.get().collection_bytes {
                lua.gc_collect()?;
                watched.set(Budget::new(lua.used_memory(), watched.get().limit_bytes));
            }
            own.pause().map(|()| VmState::Continue)
        })?;
        Ok(State {
            compiled: lua.create_table()?,
            lua,
            link: link.clone(),
            random,
            budget,
            environment,
            runner,
        })
    }

    pub fn run(&mut self, script: Script) -> Output {
        self.link.memory_bytes_max.set(script.memory_bytes_max);
        self.random.set(random::Generator::seeded(script.seed));
        let reply = match self.evaluate(script) {
            Ok(reply) => reply,
            Err(error) => Some(values::error_reply(&message_of(&error))),
        };
        Output::Finished { reply, is_reusable: self.lua.used_memory() <= REUSABLE_BYTES_MAX }
    }

    fn evaluate(&self, script: Script) -> mlua::Result<Option<Reply>> {
        // What earlier scripts have left does not count.
        let used_bytes = self.lua.used_memory();
        self.budget.set(Budget::new(used_bytes, used_bytes + script.memory_bytes_max));
        self.lua.set_memory_limit(self.budget.get().limit_bytes)?;
        let function = self.function_of(&script)?;
        let Some(arguments) = script.arguments else { return Ok(Some(Reply::Null)) };
        let [keys, words] = arguments.map(|list| values::list_of(&self.lua, &list));
        let (has_succeeded, result): (bool, Value) = self.runner.call((function, keys?, words?))?;
        if has_succeeded {
            return values::reply_of(&result, &self.link);
        }
        Ok(Some(values::error_reply(&result.as_string().map(LuaString::to_string_lossy).unwrap_or_default())))
    }

    fn function_of(&self, script: &Script) -> mlua::Result<Function> {
        if let Some(known) = self.compiled.raw_get(script.digest.as_str())? {
            return Ok(known);
        }
        // The line break after a shebang stays, so that errors name the right line.
        let shebang = memchr::memchr(b'\n', &script.source).filter(|_| script.source.starts_with(b"#!"));
        let chunk = self
            .lua
            .load(&script.source[shebang.unwrap_or(0)..])
            .set_name("@user_script")
            .set_mode(ChunkMode::Text);
        // The parser of Lua 5.1 does not protect the chunk's name from the collector.
        self.lua.gc_stop();
        let compiled = chunk.set_environment(self.environment.clone()).into_function();
        self.lua.gc_restart();
        let function = compiled
            .map_err(|error| failure(format!("ERR Error compiling script: {}", message_of(&error))))?;
        self.compiled.raw_set(script.digest.as_str(), &function)?;
        Ok(function)
    }
}

/// `redis.call` if it `raises`, and else `redis.pcall`.
fn command(lua: &Lua, link: &Link, words: &Table, count: usize, raises: bool) -> mlua::Result<Value> {
    let reply = match values::words_of(words, count, link.memory_bytes_max.get())? {
        Ok(words) => match link.leave(Output::Command(words)) {
            Input::Reply(reply) => reply,
            _ => return Err(failure("ERR the script was ended")),
        },
        Err(refusal) => Reply::Error(refusal.into()),
    };
    match reply {
        Reply::Error(text) if raises => Err(failure(text)),
        reply => values::value_of(lua, &reply),
    }
}

/// `mlua` raises the errors of Rust's functions as objects, and scripts expect texts.
fn plain_error(lua: &Lua, error: Value) -> mlua::Result<Value> {
    match error {
        Value::Error(error) => lua.create_string(message_of(&error)).map(Value::String),
        other => Ok(other),
    }
}

fn message_of(error: &mlua::Error) -> String {
    match error {
        mlua::Error::CallbackError { cause, .. } => message_of(cause),
        mlua::Error::RuntimeError(message)
        | mlua::Error::MemoryError(message)
        | mlua::Error::SyntaxError { message, .. } => message.clone(),
        other => other.to_string(),
    }
}
