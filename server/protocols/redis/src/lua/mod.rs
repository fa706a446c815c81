//! Lua 5.1, as Redis runs it, in a state that is reused for many scripts.
//!
//! That version cannot yield across `pcall` or a library's callback. So an interpreter runs on a stack of its own, which it leaves whenever
//! it needs a command's reply, and after every few instructions. Whoever resumes it decides when its time is over.
#![allow(unsafe_code, reason = "a stack that moves between threads, and callbacks that leave it")]

mod bit;
mod json;
mod message_pack;
mod patterns;
mod random;
mod state;
mod values;

use crate::Bytes;
use crate::reply::Reply;
use corosensei::stack::DefaultStack;
use corosensei::{Coroutine, CoroutineResult, Yielder};
use orrery_base::{Error, Result, SqlState};
use state::State;
use std::cell::Cell;
use std::ptr::NonNull;
use std::rc::Rc;

/// Lua nests 200 calls of C, and `cjson` 1,000 levels, in frames that may be unoptimised. Only the pages that are touched take memory.
const STACK_BYTES: usize = 16 << 20;

/// One run of a script.
pub(crate) struct Script {
    pub digest: String,
    pub source: Bytes,
    /// `KEYS` and `ARGV`. Without them the script is only compiled.
    pub arguments: Option<[Vec<Bytes>; 2]>,
    pub seed: u32,
    pub memory_bytes_max: usize,
}

pub(crate) enum Input {
    Run(Script),
    /// After [`Output::Paused`].
    GoOn,
    /// After [`Output::Command`].
    Reply(Reply),
    /// Ends the script, whatever it catches, and then the interpreter.
    End,
}

pub(crate) enum Output {
    Paused,
    Command(Vec<Bytes>),
    Finished {
        /// `None` if the result is too large or too deep.
        reply: Option<Reply>,
        /// The state has not grown too large to be kept.
        is_reusable: bool,
    },
}

/// See the module.
pub(crate) struct Interpreter(Coroutine<Input, Output, ()>);

// SAFETY: all that is not `Send` is made on the coroutine's stack and never leaves it, since inputs and outputs are `Send`. Neither Lua
// nor `mlua` keeps a thread's locals or locks across a callback.
unsafe impl Send for Interpreter {}

/// The way off the interpreter's stack.
struct Link {
    yielder: NonNull<Yielder<Input, Output>>,
    is_ending: Cell<bool>,
    /// Bounds what the libraries build outside Lua's memory.
    memory_bytes_max: Cell<usize>,
    /// Steps of the libraries since the last pause.
    step_count: Cell<usize>,
}

impl Interpreter {
    /// Errors: 53200.
    pub fn new() -> Result<Interpreter> {
        let stack = DefaultStack::new(STACK_BYTES).map_err(|error| {
            Error::new(SqlState::OUT_OF_MEMORY, format!("could not make a script's stack: {error}"))
        })?;
        Ok(Interpreter(Coroutine::with_stack(stack, |yielder: &Yielder<Input, Output>, mut input| {
            let link = Rc::new(Link {
                yielder: yielder.into(),
                is_ending: Cell::new(false),
                memory_bytes_max: Cell::new(0),
                step_count: Cell::new(0),
            });
            let mut state = State::new(&link).expect("our own program runs");
            while let Input::Run(script) = input {
                let finished = state.run(script);
                input = link.leave(finished);
            }
        })))
    }

    pub fn resume(&mut self, input: Input) -> Output {
        match self.0.resume(input) {
            CoroutineResult::Yield(output) => output,
            CoroutineResult::Return(()) => unreachable!("only the drop ends an interpreter"),
        }
    }
}

impl Drop for Interpreter {
    /// The library would unwind the stack, through frames of C.
    fn drop(&mut self) {
        if self.0.started() && !self.0.done() {
            self.0.resume(Input::End);
        }
    }
}

impl Link {
    const STEPS_PER_PAUSE: usize = 4096;

    /// Once the interpreter is to end, it returns that at once.
    fn leave(&self, output: Output) -> Input {
        if self.is_ending.get() {
            return Input::End;
        }
        // SAFETY: the link belongs to the state, which lives and runs only within the call that has borrowed the yielder.
        let input = unsafe { self.yielder.as_ref() }.suspend(output);
        self.is_ending.set(matches!(input, Input::End));
        input
    }

    fn pause(&self) -> mlua::Result<()> {
        match self.leave(Output::Paused) {
            Input::End => Err(failure("ERR the script was ended")),
            _ => Ok(()),
        }
    }

    /// Counts the work of a library's function, which no hook interrupts.
    fn spend(&self, step_count: usize) -> mlua::Result<()> {
        self.step_count.set(self.step_count.get() + step_count);
        if self.step_count.get() < Link::STEPS_PER_PAUSE {
            return Ok(());
        }
        self.step_count.set(0);
        self.pause()
    }

    /// Counts a step that has made a buffer grow.
    fn spend_on(&self, buffer: &[u8]) -> mlua::Result<()> {
        if buffer.len() > self.memory_bytes_max.get() {
            Err(failure("not enough memory"))
        } else {
            self.spend(1)
        }
    }
}

/// An error that scripts see as this text.
fn failure(text: impl Into<String>) -> mlua::Error {
    mlua::Error::RuntimeError(text.into())
}
