//! Files of the user's (import, export).
//!
//! On systems without positioned I/O the user has no files: opening one is refused.

use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskResult};

#[cfg(not(target_family = "wasm"))]
pub use native::Streams;

#[cfg(not(target_family = "wasm"))]
mod native {
    use super::{DiskError, DiskErrorKind, DiskOp, DiskResult};
    use crate::files::{disk_error, read_whole};
    use crate::os::FileExt;
    use crate::replacement::Replacement;
    use orrery_base::disk::{DiskReply, FileId};
    use orrery_base::task::lock;
    use std::collections::BTreeMap;
    use std::fs::File;
    use std::io;
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
    use std::sync::{Arc, Mutex};

    /// The open files, by the number of their [`FileId::Stream`].
    #[derive(Default)]
    pub struct Streams {
        open: Mutex<BTreeMap<u64, Arc<Stream>>>,
        next: AtomicU64,
    }

    enum Stream {
        Input(File),
        Output { replacement: Replacement, has_failed: AtomicBool },
    }

    impl Stream {
        fn perform(&self, op: DiskOp) -> io::Result<DiskReply> {
            match self {
                Stream::Input(file) => on_file(file, op),
                Stream::Output { replacement, has_failed } => {
                    if let DiskOp::Write { .. } | DiskOp::Truncate { .. } = op {
                        has_failed.store(matches!(op, DiskOp::Truncate { len: 0, .. }), Ordering::Relaxed);
                    }
                    on_file(replacement.file(), op)
                }
            }
        }

        fn close(&self) -> io::Result<()> {
            match self {
                Stream::Output { replacement, has_failed } if !has_failed.load(Ordering::Relaxed) => {
                    replacement.finish()
                }
                Stream::Input(_) | Stream::Output { .. } => Ok(()),
            }
        }
    }

    impl Streams {
        /// Performs a request about a stream.
        pub fn perform(&self, op: DiskOp) -> DiskResult {
            if let DiskOp::OpenStream { name, write } = op {
                return self.open(&name, write).map_err(|error| disk_error(&error));
            }
            let Some(FileId::Stream(number)) = op.file() else {
                return Err(DiskError::new(DiskErrorKind::Other, "not a request about a stream"));
            };
            if let DiskOp::Remove { .. } = op {
                let stream = lock(&self.open).remove(&number);
                stream.map_or(Ok(()), |stream| stream.close()).map_err(|error| disk_error(&error))?;
                return Ok(DiskReply::Done);
            }
            let file = lock(&self.open).get(&number).cloned();
            let file =
                file.ok_or_else(|| DiskError::new(DiskErrorKind::NotFound, "the stream is not open"))?;
            file.perform(op).map_err(|error| disk_error(&error))
        }

        fn open(&self, name: &str, write: bool) -> io::Result<DiskReply> {
            let stream = if write {
                Stream::Output { replacement: Replacement::create(name)?, has_failed: AtomicBool::new(false) }
            } else {
                let file = File::open(name)?;
                if file.metadata()?.is_dir() {
                    return Err(io::ErrorKind::IsADirectory.into());
                }
                Stream::Input(file)
            };
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            lock(&self.open).insert(number, Arc::new(stream));
            Ok(DiskReply::Stream(FileId::Stream(number)))
        }
    }

    fn on_file(file: &File, op: DiskOp) -> io::Result<DiskReply> {
        Ok(match op {
            DiskOp::Len { .. } => DiskReply::Len(file.metadata()?.len()),
            DiskOp::Read { offset, len, .. } => DiskReply::Read(read_whole(file, offset, len)?),
            DiskOp::Write { offset, data, .. } => {
                file.write_all_at(&data, offset)?;
                DiskReply::Written(data.len())
            }
            DiskOp::Sync { .. } => {
                file.sync_data()?;
                DiskReply::Done
            }
            DiskOp::Truncate { len, .. } => {
                file.set_len(len)?;
                DiskReply::Done
            }
            _ => return Err(io::ErrorKind::Unsupported.into()),
        })
    }
}

/// See the module's head.
#[cfg(target_family = "wasm")]
#[derive(Default)]
pub struct Streams;

#[cfg(target_family = "wasm")]
impl Streams {
    /// Refuses.
    pub fn perform(&self, op: DiskOp) -> DiskResult {
        let what = match op {
            DiskOp::OpenStream { name, .. } => format!("there is no file {name:?} here"),
            _ => "the stream is not open".to_owned(),
        };
        Err(DiskError::new(DiskErrorKind::Denied, what))
    }
}
