//! The processes of a run. Each command has a process group of its own, so that whatever it starts ends with it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::Signals;

use crate::error::{Result, ShellError};

/// How much of the end of a program's output is shown.
const OUTPUT_BYTES_MAX: u64 = 4000;

#[derive(Default)]
pub(super) struct Programs {
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// By actor. A group's leader is reaped only after it is removed here, so the number cannot be another process's.
    groups: BTreeMap<usize, Pid>,
    /// What each actor's last program wrote.
    outputs: BTreeMap<usize, File>,
    stopped: BTreeSet<usize>,
}

impl Programs {
    /// Takes over the signals that end the process, because they do not reach the programs' groups.
    pub fn new() -> Result<Arc<Programs>> {
        let programs = Arc::<Programs>::default();
        let signalled = programs.clone();
        let mut signals =
            Signals::new([SIGHUP, SIGINT, SIGTERM]).map_err(ShellError::io("handling signals"))?;
        std::thread::spawn(move || {
            let Some(signal) = signals.forever().next() else { return };
            // The lock stays held, so no other program starts.
            let state = signalled.locked();
            state.groups.values().copied().for_each(kill);
            std::process::exit(128 + signal);
        });
        Ok(programs)
    }

    pub fn begin_run(&self) {
        *self.locked() = State::default();
    }

    /// Runs a command to its end. `None` if its actor is stopped.
    pub fn run(&self, actor: usize, command: &mut Command) -> io::Result<Option<ExitStatus>> {
        let output = tempfile::tempfile()?;
        command.process_group(0).stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output.try_clone()?);
        let mut state = self.locked();
        if state.stopped.contains(&actor) {
            return Ok(None);
        }
        let mut child = command.spawn()?;
        let group = Pid::from_child(&child);
        state.groups.insert(actor, group);
        state.outputs.insert(actor, output);
        drop(state);
        let waited = rustix::io::retry_on_intr(|| {
            waitid(WaitId::Pid(group), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT)
        });
        self.locked().groups.remove(&actor);
        kill(group);
        waited?;
        child.wait().map(Some)
    }

    pub fn stop(&self, actor: usize) {
        let mut state = self.locked();
        state.stopped.insert(actor);
        state.groups.get(&actor).copied().into_iter().for_each(kill);
    }

    /// The end of what an actor's last program has written, indented, and without what could steer a terminal.
    pub fn output(&self, actor: usize) -> String {
        let read_end = |file: &File| -> io::Result<Vec<u8>> {
            let length = file.metadata()?.len();
            let mut bytes = vec![0; length.min(OUTPUT_BYTES_MAX) as usize];
            file.read_exact_at(&mut bytes, length.saturating_sub(OUTPUT_BYTES_MAX)).map(|()| bytes)
        };
        let text = match self.locked().outputs.get(&actor).map(read_end) {
            Some(Ok(bytes)) => String::from_utf8_lossy(&bytes).into_owned(),
            Some(Err(error)) => format!("(its output cannot be read: {error})"),
            None => String::new(),
        };
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        Vec::from_iter(lines.map(|line| format!("  | {}", line.replace(char::is_control, " ")))).join("\n")
    }

    fn locked(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn kill(group: Pid) {
    // It fails only if none of the group's processes is left.
    let _ = kill_process_group(group, Signal::KILL);
}
