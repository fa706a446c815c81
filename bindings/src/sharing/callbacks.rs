//! The owner's end of a guest's socket, through which a statement reaches the guest's functions, frames and files.

use super::postgres::gone;
use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use orrery_base::task::lock;
use orrery_base::{AlignedBuf, Result};
use orrery_drivers::Driver;
use orrery_drivers::sockets::{Socket, is_transient};
use orrery_engine::IoRequest;
use orrery_wire::attach::Codec;
use orrery_wire::attach::client::Inbox;
use orrery_wire::attach::sharing::{Callback, Interjection, Question, StreamReply, StreamRequest};
use std::cell::RefCell;
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStringExt;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};

thread_local! {
    /// The guest whose statements this thread binds. The readers of files belong to the database, and know no session.
    static SERVED: RefCell<Option<Weak<GuestLine>>> = const { RefCell::new(None) };
}

/// Where the relative paths of this thread's statement start. It is empty unless the statement is a guest's.
pub(crate) fn working_directory() -> Result<PathBuf> {
    let Some(guest) = SERVED.with_borrow(Clone::clone) else { return Ok(PathBuf::new()) };
    Ok(OsString::from_vec(GuestLine::call(&guest, Callback::WorkingDirectory)?).into())
}

/// See the module.
pub(super) struct GuestLine {
    socket: Arc<Socket>,
    inbox: Mutex<Inbox>,
    has_announced_routine: AtomicBool,
}

impl GuestLine {
    /// From now on, this thread serves that guest.
    pub(super) fn new(socket: Arc<Socket>) -> Arc<GuestLine> {
        let line = Arc::new(GuestLine {
            socket,
            inbox: Mutex::default(),
            has_announced_routine: AtomicBool::new(false),
        });
        SERVED.set(Some(Arc::downgrade(&line)));
        line
    }

    pub(super) fn send(&self, bytes: &[u8]) -> Result<()> {
        (&**self.socket).write_all(bytes).map_err(gone)
    }

    /// Tells the guest, once for each call, that it must not send this one again (OWNER2).
    pub(super) fn announce_routine(&self) -> Result<()> {
        if self.has_announced_routine.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        self.send(&Interjection::RunsRoutine.to_bytes()?)
    }

    pub(super) fn next_question(&self) -> Result<Question> {
        self.has_announced_routine.store(false, Ordering::Relaxed);
        self.receive(&mut lock(&self.inbox), Inbox::question)
    }

    /// The reference is weak, because a plan that is kept somewhere must not keep the socket open.
    pub(super) fn call<T: Codec>(line: &Weak<GuestLine>, callback: Callback) -> Result<T> {
        let line = line.upgrade().ok_or_else(|| gone(io::ErrorKind::NotConnected.into()))?;
        let mut inbox = lock(&line.inbox);
        line.send(&Interjection::Callback(callback).to_bytes()?)?;
        line.receive(&mut inbox, Inbox::answer)?.outcome
    }

    fn receive<T>(&self, inbox: &mut Inbox, take: fn(&mut Inbox) -> Result<Option<T>>) -> Result<T> {
        let mut buffer = [0; 16 << 10];
        loop {
            if let Some(message) = take(inbox)? {
                return Ok(message);
            }
            match (&**self.socket).read(&mut buffer) {
                Ok(0) => return Err(gone(io::ErrorKind::UnexpectedEof.into())),
                Ok(count) => inbox.push(&buffer[..count]),
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(gone(error)),
            }
        }
    }
}

/// The database's disk, on which the guest itself opens what COPY names. So `/dev/stdout` and the umask are its own.
pub(super) struct GuestDriver {
    pub(super) disk: Arc<dyn Driver>,
    pub(super) guest: Weak<GuestLine>,
}

impl Driver for GuestDriver {
    fn inner(&self) -> Option<&dyn Driver> {
        Some(&*self.disk)
    }

    fn perform_some(&self, waiting: &mut Vec<IoRequest>) {
        for request in waiting.drain(..) {
            let (op, completion) = request.split();
            completion.complete(self.perform(op));
        }
    }

    fn perform(&self, op: DiskOp) -> DiskResult {
        let request = match op {
            DiskOp::OpenStream { name, write } => StreamRequest::Open { name, write },
            DiskOp::Read { file: FileId::Stream(stream), offset, len } => {
                StreamRequest::Read { stream, offset, len }
            }
            DiskOp::Write { file: FileId::Stream(stream), offset, data } => {
                StreamRequest::Write { stream, offset, bytes: data.to_vec() }
            }
            DiskOp::Truncate { file: FileId::Stream(stream), len } => StreamRequest::Truncate { stream, len },
            DiskOp::Remove { file: FileId::Stream(stream) } => StreamRequest::Close { stream },
            other => {
                assert!(!other.is_of_stream(), "COPY asks nothing else of a stream");
                return self.disk.perform(other);
            }
        };
        let reply = GuestLine::call(&self.guest, Callback::Stream(request));
        match reply.map_err(|error| DiskError::new(DiskErrorKind::Other, error.message()))? {
            StreamReply::Opened { stream } => Ok(DiskReply::Stream(FileId::Stream(stream))),
            StreamReply::Read(bytes) => Ok(DiskReply::Read(AlignedBuf::from(&bytes[..]))),
            StreamReply::Written(count) => Ok(DiskReply::Written(count)),
            StreamReply::Done => Ok(DiskReply::Done),
            StreamReply::Failed { os_code: Some(code), .. } => {
                Err(orrery_drivers::files::disk_error(&io::Error::from_raw_os_error(code)))
            }
            StreamReply::Failed { is_denied, message, .. } => Err(DiskError::new(
                if is_denied { DiskErrorKind::Denied } else { DiskErrorKind::Other },
                message,
            )),
        }
    }
}

/// The guest's side of [`GuestDriver`].
pub(super) fn perform_on(streams: &orrery_drivers::Streams, request: StreamRequest) -> StreamReply {
    let op = match request {
        StreamRequest::Open { name, write } => DiskOp::OpenStream { name, write },
        StreamRequest::Read { stream, offset, len } => {
            DiskOp::Read { file: FileId::Stream(stream), offset, len }
        }
        StreamRequest::Write { stream, offset, bytes } => {
            DiskOp::Write { file: FileId::Stream(stream), offset, data: AlignedBuf::from(&bytes[..]) }
        }
        StreamRequest::Truncate { stream, len } => DiskOp::Truncate { file: FileId::Stream(stream), len },
        StreamRequest::Close { stream } => DiskOp::Remove { file: FileId::Stream(stream) },
    };
    match streams.perform(op) {
        Ok(DiskReply::Stream(FileId::Stream(stream))) => StreamReply::Opened { stream },
        Ok(DiskReply::Read(bytes)) => StreamReply::Read(bytes.to_vec()),
        Ok(DiskReply::Written(count)) => StreamReply::Written(count),
        Ok(_) => StreamReply::Done,
        Err(DiskError { kind, os_code, message }) => {
            StreamReply::Failed { is_denied: kind == DiskErrorKind::Denied, os_code, message }
        }
    }
}
