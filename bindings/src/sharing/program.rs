//! What a guest's session keeps in its own process, so that it can begin again with each owner.

use crate::Durability;
use crate::registered_frames::{self, Frame};
use orrery_base::task::{Cancel, lock};
use orrery_base::{Error, Result, SqlState};
use orrery_drivers::Streams;
use orrery_engine::{Attachment, Portable};
use orrery_types::datum::Datum;
use orrery_wire::attach::sharing::{self, Callback, FrameOutline, Request, State};
use orrery_wire::attach::{Codec, Columns, Values, encoded};
use std::collections::BTreeMap;
use std::os::unix::ffi::OsStringExt;
use std::sync::{Arc, Mutex, Weak};

type Function = Arc<dyn Fn(Vec<Datum>) -> Result<Datum> + Send + Sync>;

/// See the module. A session in a server has only the handle that cancels.
#[derive(Default)]
pub(crate) struct Program {
    pub(crate) cancel: Cancel,
    registered: Mutex<Registered>,
    portable: Mutex<Portable>,
    attachment: Mutex<Attachment>,
}

#[derive(Clone, Default)]
struct Registered {
    /// Functions and frames are numbered in the order of their registration.
    last_number: u64,
    /// With their signatures.
    functions: BTreeMap<u64, (String, Function)>,
    /// An open result may still read one that has lost its name.
    frames: BTreeMap<u64, Weak<Frame>>,
    named_frames: BTreeMap<String, FrameOutline>,
    thread: Option<u64>,
}

impl Program {
    /// One with the same functions, for a subscription.
    pub(crate) fn fork(&self) -> Program {
        let registered =
            Registered { named_frames: BTreeMap::new(), thread: None, ..lock(&self.registered).clone() };
        Program { registered: registered.into(), ..Program::default() }
    }

    /// The requests that give a new session this state.
    pub(super) fn introduction(&self, durability: Durability) -> Vec<Request> {
        let durability = match durability {
            Durability::Full => sharing::Durability::Full,
            Durability::Interval { ms } => sharing::Durability::Interval { ms },
            Durability::None => sharing::Durability::None,
        };
        let mut requests = vec![Request::Begin { durability, portable: lock(&self.portable).to_bytes() }];
        let registered = lock(&self.registered).clone();
        requests.extend(registered.thread.map(|thread| Request::SetThread { thread }));
        requests.extend(
            registered
                .functions
                .into_iter()
                .map(|(number, (signature, _))| Request::CreateFunction { signature, number }),
        );
        requests.extend(
            registered
                .named_frames
                .into_iter()
                .map(|(name, frame)| Request::SetFrame { name, frame: Some(frame) }),
        );
        requests
    }

    pub(crate) fn set_thread(&self, thread: u64) {
        lock(&self.registered).thread = Some(thread);
    }

    /// Keeps a function, if the owner has taken it through `ask`.
    pub(crate) fn add_function(
        &self,
        signature: &str,
        function: Function,
        ask: impl FnOnce(&Request) -> Result<()>,
    ) -> Result<()> {
        let number = self.next_number();
        ask(&Request::CreateFunction { signature: signature.to_owned(), number })?;
        let functions = &mut lock(&self.registered).functions;
        functions.retain(|_, (known, _)| known != signature);
        functions.insert(number, (signature.to_owned(), function));
        Ok(())
    }

    /// Names a frame or frees its name, if the owner has done so through `ask`.
    pub(crate) fn set_frame(
        &self,
        name: &str,
        frame: Option<&Arc<Frame>>,
        ask: impl FnOnce(&Request) -> Result<()>,
    ) -> Result<()> {
        let number = self.next_number();
        let outline = frame.map(|frame| FrameOutline {
            number,
            fields: frame.fields.to_vec().pack(),
            row_count: frame.row_count(),
            chunk_count: frame.chunk_count(),
        });
        ask(&Request::SetFrame { name: name.to_owned(), frame: outline.clone() })?;
        let mut registered = lock(&self.registered);
        registered.frames.retain(|_, known| known.strong_count() > 0);
        registered.frames.extend(frame.map(|frame| (number, Arc::downgrade(frame))));
        registered.named_frames.remove(name);
        registered.named_frames.extend(outline.map(|outline| (name.to_owned(), outline)));
        Ok(())
    }

    fn next_number(&self) -> u64 {
        let mut registered = lock(&self.registered);
        registered.last_number += 1;
        registered.last_number
    }

    /// Errors: 08P01.
    pub(crate) fn update(&self, state: &State) -> Result<()> {
        *lock(&self.attachment) = Attachment {
            has_transaction_state: state.has_transaction_state,
            has_session_state: state.has_session_state,
        };
        lock(&self.portable).update(&state.changes)
    }

    /// Errors: why the session cannot go on with another owner (OWNER3).
    pub(crate) fn check_portable(&self) -> Result<()> {
        let attachment = *lock(&self.attachment);
        if attachment.has_session_state {
            let message = "this connection's temporary tables, advisory locks or cursors were lost with the process that owned the database";
            return Err(Error::new(SqlState::CONNECTION_FAILURE, message)
                .with_hint("An open transaction was rolled back. Make a new connection."));
        }
        if attachment.has_transaction_state { Err(super::cut_off()) } else { Ok(()) }
    }

    /// A statement of the open block has failed for want of an owner, so the block must not go on.
    pub(crate) fn fail_block(&self) {
        lock(&self.attachment).has_transaction_state = true;
    }

    /// The open block has nothing that a new one would lack.
    pub(crate) fn revive_block(&self) {
        lock(&self.attachment).has_transaction_state = false;
    }

    /// The program has heard that its block is over.
    pub(crate) fn end_block(&self) {
        self.revive_block();
        lock(&self.portable).end_block();
    }

    /// Returns the encoded value.
    pub(crate) fn answer(&self, callback: Callback, streams: &Streams) -> Result<Vec<u8>> {
        match callback {
            Callback::Function { number, arguments } => {
                let found = lock(&self.registered).functions.get(&number).cloned();
                let (_, function) = found.ok_or_else(|| {
                    Error::new(SqlState::UNDEFINED_FUNCTION, "the function is no longer registered")
                })?;
                Ok(encoded(Values::of(&[function(arguments.datums()?)?])))
            }
            Callback::FrameChunk { number, chunk, columns } => {
                let frame = lock(&self.registered)
                    .frames
                    .get(&number)
                    .and_then(Weak::upgrade)
                    .ok_or_else(registered_frames::unregistered)?;
                let types = columns.iter().map(|column| frame.fields[*column].ty).collect();
                Columns::of(&frame.read(chunk, &columns)?, types).map(encoded)
            }
            Callback::WorkingDirectory => {
                // Without a working directory only absolute paths lead anywhere, as below this file.
                let directory = std::env::current_dir().unwrap_or_else(|_| "/dev/null".into());
                Ok(encoded(directory.into_os_string().into_vec()))
            }
            Callback::Stream(request) => Ok(encoded(super::callbacks::perform_on(streams, request))),
        }
    }
}
