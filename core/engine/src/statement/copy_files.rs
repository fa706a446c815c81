//! The file of a COPY: one of this machine, through the driver, or one that a URL names, through the host.

use crate::statement::run::Running;
use orrery_base::disk::{DiskOp, DiskReply, FileId};
use orrery_base::{AlignedBuf, Cx, Error, Result};
use orrery_plan::external::{FileBytes, FileSink, is_url};

/// Bytes read from a file at once. The batches of one read are parsed in parallel.
const READ_BYTES: usize = 2 << 20;

pub(super) enum Reader {
    Local { file: FileId, offset: u64 },
    Remote(Box<dyn FileBytes>),
}

pub(super) enum Writer {
    Local { file: FileId, offset: u64 },
    Remote(Box<dyn FileSink>),
}

impl Reader {
    pub async fn open(running: &mut Running<'_>, name: &str) -> Result<Reader> {
        if !is_url(name) {
            return Ok(Reader::Local { file: open(running.cx, name, false).await?, offset: 0 });
        }
        give_way(running.cx).await?;
        running.scope.settings.files.files()?.read_url(name, &running.scope.governor).map(Reader::Remote)
    }

    /// The next bytes. There are none at the end.
    pub async fn read(&mut self, cx: &Cx) -> Result<AlignedBuf> {
        match self {
            Reader::Local { file, offset } => {
                let chunk = cx.read(*file, *offset, READ_BYTES).await?;
                *offset += chunk.len() as u64;
                Ok(chunk)
            }
            Reader::Remote(bytes) => {
                give_way(cx).await?;
                Ok(AlignedBuf::from(&bytes.next_bytes(READ_BYTES)?[..]))
            }
        }
    }

    /// `Remove` closes a stream, and leaves the user's file as it is.
    pub fn close(&self, cx: &Cx) {
        if let Reader::Local { file, .. } = *self {
            drop(cx.submit(DiskOp::Remove { file }));
        }
    }
}

impl Writer {
    pub async fn open(running: &mut Running<'_>, name: &str) -> Result<Writer> {
        match is_url(name) {
            true => running
                .scope
                .settings
                .files
                .files()?
                .write_url(name, &running.scope.governor)
                .map(Writer::Remote),
            false => Ok(Writer::Local { file: open(running.cx, name, true).await?, offset: 0 }),
        }
    }

    pub async fn write(&mut self, cx: &Cx, bytes: &[u8]) -> Result<()> {
        match self {
            Writer::Local { file, offset } => {
                cx.write(*file, *offset, AlignedBuf::from(bytes)).await?;
                *offset += bytes.len() as u64;
                Ok(())
            }
            Writer::Remote(sink) => {
                give_way(cx).await?;
                sink.write(bytes)
            }
        }
    }

    /// Puts the output in the file's place.
    pub async fn finish(self, cx: &Cx) -> Result<()> {
        match self {
            Writer::Local { file, .. } => Ok(cx.disk(DiskOp::Remove { file }).await.map(drop)?),
            Writer::Remote(sink) => {
                give_way(cx).await?;
                sink.finish()
            }
        }
    }

    /// Keeps the earlier file, or else empties one whose rows could be taken for all.
    pub async fn abandon(self, cx: &Cx) {
        if let Writer::Local { file, .. } = self {
            // If this fails too, the first error is the one to tell.
            drop(cx.disk(DiskOp::Truncate { file, len: 0 }).await);
            // The same holds here.
            drop(cx.disk(DiskOp::Remove { file }).await);
        }
    }
}

/// The host's calls block, and a server moves a task that has given way off its runtime's thread.
async fn give_way(cx: &Cx) -> Result<()> {
    cx.yield_now().await;
    cx.check_cancel()
}

/// Opens a file of the user's.
async fn open(cx: &Cx, name: &str, write: bool) -> Result<FileId> {
    let could_not_open = |error: orrery_base::disk::DiskError| {
        let error = Error::from(error);
        let what = if write { "writing" } else { "reading" };
        Error::new(error.code(), format!("could not open file \"{name}\" for {what}: {}", error.message()))
    };
    let open = DiskOp::OpenStream { name: name.to_owned(), write };
    match cx.disk(open).await.map_err(could_not_open)? {
        DiskReply::Stream(file) => Ok(file),
        _ => Err(Error::internal("the driver opened no stream")),
    }
}
