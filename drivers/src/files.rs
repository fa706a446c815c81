//! Files on Unix and Windows, whose differences are in [`crate::os`].
//!
//! A database `NAME` is the file `NAME` and, while it is open or after a crash, a directory `NAME-log` beside it:
//!
//! | path | what |
//! |---|---|
//! | `NAME` | [`FileId::Data`] |
//! | `NAME-log/0000000007.log` | [`FileId::Log`]`(7)` |
//! | `NAME-log/temp-3` | [`FileId::Temp`]`(3)`; unlinked as soon as it is open, swept at open |
//! | `NAME-log/owner` | process id and host of who has it open, and on a second line `shared` if that process serves others |
//! | `NAME-log/.s.PGSQL.5432` | the socket on which it serves them, under the name that PostgreSQL's clients look for |
//!
//! A driver that closes removes `owner` and the socket, and the directory when nothing is left in it, so a closed database without
//! a log is one file.
//!
//! `NAME` is where the file really is: relative paths and symbolic links are resolved when it is opened, once. So a database has one log
//! by whatever name it is opened, and wherever the process goes. What cannot be resolved are other names of the same file (hard
//! links, a file mounted alone into a container) and renaming after a crash: then the log is missing, which the store tells.
//!
//! 1. The exclusive lock is on `NAME` itself: it dies with its process, so a stale `owner` file means nothing.
//! 2. Writes and reads are done whole: the loops over short ones are here.
//! 3. A file's directory entry is durable before a `Sync` of that file, or an `Allocate`, answers.
//! 4. A failed sync is reported and never repeated here (I5): the kernel may have dropped the dirty pages.
//! 5. Large writes to the log bypass the page cache (`direct.rs`).
//! 6. Opened to read only, it changes none of these files, takes no lock and leaves no `owner`.
//! 7. `Remove` of a stream closes it; the user's file stays. A stream is never opened to write over a database (`output_file.rs`).
//! 8. In a forked child every request fails, and closing does nothing: files, lock and log are the parent's.
//! 9. Whoever may not read the database may not read its log: both have the same permissions.
//! 10. Files are addressed through the open folder of `NAME`. Once another file has that name, what is in `NAME-log` is left to it.
//! 11. A `Sync` of the log fails once the log or the data file was deleted, because nobody could recover the commit.

use crate::Driver;
use crate::direct::Direct;
use crate::fork::Birth;
#[cfg(unix)]
use crate::fork::CloseOnFork;
use crate::os::{self, Entry, FileExt, Folder, ITSELF, OFlags};
use crate::output_file::Protection;
use crate::pool::Pool;
use crate::streams::Streams;
use crate::write_back::WriteBack;
use orrery_base::disk::{DiskError, DiskErrorKind, DiskOp, DiskReply, DiskResult, FileId};
use orrery_base::task::{SubTask, lock};
use orrery_base::{AlignedBuf, Error, Result, SqlState};
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

pub use crate::os::if_found;

/// How to open.
#[derive(Clone, Debug)]
pub struct FileOptions {
    /// Make the data file when it is absent.
    pub create: bool,
    /// Threads that take sub-tasks beside the caller's own.
    pub subtask_thread_count: usize,
    /// Only read, beside whoever has the database open: no lock is taken, and nothing but temporary files is written (to the
    /// system's place for these).
    pub read_only: bool,
}

impl Default for FileOptions {
    fn default() -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        FileOptions { create: true, subtask_thread_count: cores.saturating_sub(1).min(16), read_only: false }
    }
}

/// Drives tasks over files. See the module's head.
pub struct FileDriver {
    // Dropped first: the threads use the disk.
    pool: Pool,
    disk: Arc<FileDisk>,
}

impl FileDriver {
    /// Opens and locks the database file at `path`.
    ///
    /// Errors: 55006 when another process (or this one) has it open, naming the owner; 58P01 when it is absent and
    /// `create` is off, or its directory is absent; 58030 when the system refuses.
    pub fn open(path: impl AsRef<Path>, options: &FileOptions) -> Result<FileDriver> {
        FileDriver::open_unsigned(path.as_ref(), options).inspect(|driver| driver.disk.sign(""))
    }

    /// As [`FileDriver::open`], and offers to serve other processes. Returns whether the file system can hold the socket for that.
    #[cfg(unix)]
    pub fn open_to_share(path: &Path, options: &FileOptions) -> Result<(FileDriver, bool)> {
        assert!(!options.read_only, "only the holder of the lock may listen");
        let driver = FileDriver::open_unsigned(path, options)?;
        let listener = driver
            .disk
            .make_log_dir()
            .and_then(|()| crate::sockets::Listener::bind(&socket_of(driver.path())))
            .and_then(|_probe| std::fs::remove_file(socket_of(driver.path())));
        driver.disk.sign(
            &listener.as_ref().map_or_else(|error| format!("{NO_SOCKET}{error}"), |_| SHARED.to_owned()),
        );
        Ok((driver, listener.is_ok()))
    }

    fn open_unsigned(path: &Path, options: &FileOptions) -> Result<FileDriver> {
        let disk = Arc::new(FileDisk::open(path, options)?);
        let shared = disk.clone();
        Ok(FileDriver {
            pool: Pool::new(options.subtask_thread_count, Arc::new(move |op| shared.perform(op))),
            disk,
        })
    }

    /// Syncs a file whenever so much was written to it. That slows checkpoints, and shortens the commits beside them.
    pub fn with_bytes_per_sync(self, bytes: u64) -> FileDriver {
        self.disk.bytes_per_sync.store(bytes, Ordering::Relaxed);
        self
    }

    /// The data file's path.
    pub fn path(&self) -> &Path {
        &self.disk.data_path
    }
}

impl Driver for FileDriver {
    fn perform(&self, op: DiskOp) -> DiskResult {
        self.disk.perform(op)
    }
    fn offer(&self, subtask: SubTask) {
        self.pool.offer(subtask);
    }
    fn permissions(&self) -> Option<u32> {
        Some(self.disk.mode)
    }
    fn data_file(&self) -> Option<PathBuf> {
        Some(self.path().to_owned())
    }
    fn is_inherited(&self) -> bool {
        self.disk.is_inherited()
    }
}

/// The directory of a database's log.
pub fn log_dir_of(database: &Path) -> PathBuf {
    beside(database, "-log")
}

/// Whether some process has a database open to write.
pub fn is_locked(database: &Path) -> bool {
    File::open(database).is_ok_and(os::is_locked)
}

/// The socket of the process that shares a database.
pub fn socket_of(database: &Path) -> PathBuf {
    log_dir_of(database).join(SOCKET_NAME)
}

const SOCKET_NAME: &str = ".s.PGSQL.5432";
const NO_SOCKET: &str = ", which could not make a socket: ";
const SHARED: &str = "\nshared";

/// What the process that has a database open says of itself, or has said before it was killed.
pub struct Signature {
    pub name: String,
    pub is_shared: bool,
}

impl Signature {
    /// Asks the process that has signed to make its socket, by setting the time of its signature to the epoch.
    pub fn ask_for_socket(database: &Path) -> std::io::Result<()> {
        File::open(log_dir_of(database).join("owner"))?.set_modified(std::time::UNIX_EPOCH)
    }

    /// See [`Signature::ask_for_socket`].
    pub fn is_socket_wanted(database: &Path) -> bool {
        log_dir_of(database)
            .join("owner")
            .metadata()
            .and_then(|found| found.modified())
            .is_ok_and(|time| time == std::time::UNIX_EPOCH)
    }

    /// Adds to this process's name why it could not make the socket that was asked for. It can be asked again.
    pub fn report_no_socket(database: &Path, reason: &io::Error) -> io::Result<()> {
        std::fs::write(
            log_dir_of(database).join("owner"),
            format!("{}{NO_SOCKET}{reason},{SHARED}", process_name()),
        )
    }

    /// `None` just after a process has locked the file, and just before it lets go.
    pub fn of(database: &Path) -> Option<Signature> {
        let text = std::fs::read_to_string(log_dir_of(database).join("owner")).ok()?;
        Some(Signature { name: text.lines().next()?.to_owned(), is_shared: text.ends_with(SHARED) })
    }

    /// The name for a message.
    pub fn name_of(database: &Path) -> String {
        Signature::of(database).map_or_else(|| "another process".into(), |owner| owner.name)
    }
}

/// The files themselves, shared with the pool's threads.
pub(crate) struct FileDisk {
    data_path: PathBuf,
    folder: Folder,
    /// The names of the data file and of the log's directory in `folder`.
    data_name: PathBuf,
    log_dir: PathBuf,
    /// Some file systems report no links for any file.
    counts_links: bool,
    // Dropped before `data`.
    #[cfg(unix)]
    _close_on_fork: CloseOnFork,
    _protection: Protection,
    data: Arc<OpenFile>,
    others: Mutex<BTreeMap<FileId, Arc<OpenFile>>>,
    streams: Streams,
    bytes_per_sync: AtomicU64,
    /// Whether the log's directory is known durable: it is when the first log is.
    log_dir_synced: AtomicBool,
    read_only: bool,
    birth: Birth,
    /// Who may do what with the data file.
    mode: u32,
}

struct OpenFile {
    file: File,
    direct: Direct,
    write_back: WriteBack,
    /// Whether the directory entry is known durable.
    entry_synced: AtomicBool,
}

impl OpenFile {
    fn new(file: File, entry_synced: bool) -> Self {
        OpenFile {
            file,
            direct: Direct::default(),
            write_back: WriteBack::default(),
            entry_synced: AtomicBool::new(entry_synced),
        }
    }
}

impl FileDisk {
    fn open(path: &Path, options: &FileOptions) -> Result<FileDisk> {
        let FileOptions { create, read_only, .. } = *options;
        let (given, path) = (path, &resolve(path));
        let refuse = |error: io::Error| {
            let mut refused = disk_error(&error);
            refused.message = format!("could not open {}: {}", given.display(), refused.message);
            Error::from(refused)
        };
        let folder = Folder::open(&parent_of(path)).map_err(refuse)?;
        let data_name = PathBuf::from(path.file_name().unwrap_or(path.as_os_str()));
        let mut flags = if read_only { OFlags::RDONLY } else { OFlags::RDWR };
        flags.set(OFlags::CREATE, create && !read_only);
        let file = folder.open_file(&data_name, flags, 0o666).map_err(refuse)?;
        #[cfg(unix)]
        let close_on_fork = CloseOnFork::new(&file);
        let found = file.metadata().map_err(refuse)?;
        if found.is_dir() {
            return Err(Error::new(SqlState::IO_ERROR, format!("{} is a directory", given.display())));
        }
        let log_dir = log_dir_of(path);
        match if read_only { Ok(()) } else { os::try_lock(&file) } {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(in_use(given, path)),
            Err(TryLockError::Error(error)) => return Err(refuse(error)),
        }
        // Also of a file whose maker died before it came to this.
        if found.len() == 0 && !read_only {
            without_copies(&file);
            folder.sync(ITSELF).map_err(refuse)?;
        }
        let disk = FileDisk {
            data_path: path.to_owned(),
            #[cfg(unix)]
            _close_on_fork: close_on_fork,
            _protection: Protection::new(os::identity(&file).map_err(refuse)?, &log_dir),
            folder,
            log_dir: log_dir_of(&data_name),
            data_name,
            counts_links: os::link_count(&file).map_err(refuse)? > 0,
            data: Arc::new(OpenFile::new(file, true)),
            others: Mutex::default(),
            streams: Streams::default(),
            bytes_per_sync: AtomicU64::new(u64::MAX),
            log_dir_synced: AtomicBool::new(false),
            read_only,
            birth: Birth::here(),
            mode: os::mode(&found),
        };
        if !read_only {
            disk.sweep_temp().map_err(refuse)?;
        }
        Ok(disk)
    }

    /// Removes what a crashed process left of its temporary files, its name and its socket.
    fn sweep_temp(&self) -> io::Result<()> {
        for name in self.folder.list(&self.log_dir)? {
            if name.to_string_lossy().starts_with("temp-") || name == SOCKET_NAME || name == "owner" {
                self.folder.remove_file(&self.log_dir.join(name))?;
            }
        }
        Ok(())
    }

    /// Says who has the database open. Not being able to is no error: it only makes a message poorer.
    fn sign(&self, remark: &str) {
        let owner = process_name() + remark;
        if !self.read_only && self.make_log_dir().is_ok() {
            let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC;
            let file = self.folder.open_file(self.log_dir.join("owner"), flags, 0o666);
            // The lock protects the database; this file only names its holder.
            let _ = file.and_then(|mut file| file.write_all(owner.as_bytes()));
        }
    }

    fn make_log_dir(&self) -> io::Result<()> {
        // Who may read may enter.
        let mode = self.mode | (self.mode & 0o444) >> 2;
        self.folder.create_folder(&self.log_dir, mode)
    }

    /// Whether the database's name now belongs to another file (10).
    fn is_replaced(&self) -> io::Result<bool> {
        Ok(self.folder.compare(&self.data_name, &self.data.file)? == Entry::Other)
    }

    fn refuse_if_deleted(&self, file: &File) -> io::Result<()> {
        match self.counts_links && os::link_count(file)? == 0 {
            true => Err(deleted()),
            false => Ok(()),
        }
    }

    /// Whether somebody has opened another database under this one's name.
    fn has_open_successor(&self) -> bool {
        self.is_replaced().unwrap_or(true)
            && self
                .folder
                .open_file(&self.data_name, OFlags::RDONLY | OFlags::NONBLOCK, 0)
                .is_ok_and(os::is_locked)
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.birth.is_inherited()
    }

    /// Performs one request.
    pub(crate) fn perform(&self, op: DiskOp) -> DiskResult {
        if op.is_of_stream() && !self.is_inherited() {
            return self.streams.perform(op);
        }
        let file = op.file();
        self.try_perform(op).map_err(|error| {
            let mut error = disk_error(&error);
            if let Some(file) = file {
                error.message = format!("{file:?} of {}: {}", self.data_path.display(), error.message);
            }
            error
        })
    }

    fn try_perform(&self, op: DiskOp) -> io::Result<DiskReply> {
        if self.is_inherited() {
            return Err(io::Error::other(
                "the database belongs to the process that this one was forked from",
            ));
        }
        if self.read_only && is_change(&op) {
            return Err(io::ErrorKind::ReadOnlyFilesystem.into());
        }
        Ok(match op {
            DiskOp::List => DiskReply::Files(self.list()?),
            DiskOp::Len { file } => DiskReply::Len(self.find(file, false)?.file.metadata()?.len()),
            DiskOp::Read { file, offset, len } => {
                DiskReply::Read(read_whole(&self.find(file, false)?.file, offset, len)?)
            }
            DiskOp::Write { file, offset, data } => {
                let open = self.find(file, true)?;
                if file == FileId::Data {
                    self.pace(&open, data.len() as u64);
                }
                let done = match file {
                    FileId::Log(_) => open.direct.write(&open.file, &data, offset)?,
                    _ => 0,
                };
                open.file.write_all_at(&data[done..], offset + done as u64)?;
                DiskReply::Written(data.len())
            }
            DiskOp::Sync { file } => {
                let open = self.find(file, false)?;
                open.write_back.sync(|| open.file.sync_data())?;
                if let FileId::Log(_) = file {
                    self.refuse_if_deleted(&open.file)?;
                    self.refuse_if_deleted(&self.data.file)?;
                }
                self.sync_entry(file, &open)?;
                DiskReply::Done
            }
            DiskOp::Allocate { file, len, fill } => {
                self.allocate(file, len, fill)?;
                DiskReply::Done
            }
            DiskOp::Truncate { file, len } => {
                self.find(file, false)?.file.set_len(len)?;
                DiskReply::Done
            }
            DiskOp::Remove { file } => {
                self.remove(file)?;
                DiskReply::Done
            }
            DiskOp::OpenStream { .. } => unreachable!("`perform` hands streams on"),
        })
    }

    fn pace(&self, open: &OpenFile, write_bytes: u64) {
        open.write_back
            .pace(write_bytes, self.bytes_per_sync.load(Ordering::Relaxed), || open.file.sync_data());
    }

    fn list(&self) -> io::Result<Vec<(FileId, u64)>> {
        self.refuse_if_deleted(&self.data.file)?;
        let mut files = vec![(FileId::Data, self.data.file.metadata()?.len())];
        for name in self.folder.list(&self.log_dir)? {
            if let Some(number) = log_number(&name.to_string_lossy()) {
                files.push((FileId::Log(number), self.folder.file_len(&self.log_dir.join(name))?));
            }
        }
        for (file, open) in lock(&self.others).iter() {
            if let FileId::Temp(_) = file {
                files.push((*file, open.file.metadata()?.len()));
            }
        }
        files.sort();
        Ok(files)
    }

    /// The open handle; opens a log or makes a temporary file the first time.
    fn find(&self, file: FileId, create: bool) -> io::Result<Arc<OpenFile>> {
        if file == FileId::Data {
            return Ok(self.data.clone());
        }
        let mut others = lock(&self.others);
        if let Some(open) = others.get(&file) {
            return Ok(open.clone());
        }
        let open = match file {
            FileId::Log(number) => self.open_log(number, create)?,
            FileId::Temp(number) if create => self.open_temp(number)?,
            _ => return Err(io::ErrorKind::NotFound.into()),
        };
        let open = Arc::new(open);
        others.insert(file, open.clone());
        Ok(open)
    }

    fn open_log(&self, number: u64, create: bool) -> io::Result<OpenFile> {
        let path = self.log_path(number);
        if self.is_replaced()? {
            return Err(deleted());
        }
        let access = if self.read_only { OFlags::RDONLY } else { OFlags::RDWR };
        match self.folder.open_file(&path, access, 0) {
            // The crash of another process may have come between making it and syncing its directory.
            Ok(file) => Ok(OpenFile::new(file, false)),
            Err(error) if error.kind() == io::ErrorKind::NotFound && create => {
                self.refuse_if_deleted(&self.data.file)?;
                self.make_log_dir()?;
                let file = self.folder.open_file(&path, access | OFlags::CREATE | OFlags::EXCL, 0o600)?;
                os::set_mode(&file, self.mode)?;
                without_copies(&file);
                Ok(OpenFile::new(file, false))
            }
            Err(error) => Err(error),
        }
    }

    fn open_temp(&self, number: u64) -> io::Result<OpenFile> {
        if self.read_only || self.is_replaced()? {
            return Ok(OpenFile::new(os::temporary_file()?, true));
        }
        self.make_log_dir()?;
        Ok(OpenFile::new(self.folder.temporary_file(&self.log_dir.join(format!("temp-{number}")))?, true))
    }

    fn sync_entry(&self, file: FileId, open: &OpenFile) -> io::Result<()> {
        if matches!(file, FileId::Log(_)) && !open.entry_synced.load(Ordering::Acquire) {
            self.folder.sync(&self.log_dir)?;
            if !self.log_dir_synced.load(Ordering::Acquire) {
                self.folder.sync(ITSELF)?;
                self.log_dir_synced.store(true, Ordering::Release);
            }
            open.entry_synced.store(true, Ordering::Release);
        }
        Ok(())
    }

    fn allocate(&self, file: FileId, len: u64, fill: bool) -> io::Result<()> {
        let open = self.find(file, true)?;
        let old_len = open.file.metadata()?.len();
        if old_len < len {
            // A sync of a block that was reserved and never written must also log the change of its extent, and that
            // costs the commit path a second disk write.
            if fill {
                for from in (old_len..len).step_by(ZEROS_BYTES) {
                    self.pace(&open, ZEROS_BYTES as u64);
                    write_zeros(&open.file, from, len.min(from + ZEROS_BYTES as u64))?;
                }
            } else {
                reserve(&open.file, old_len, len)?;
            }
            if !matches!(file, FileId::Log(_)) {
                open.write_back.sync_unasked(|| open.file.sync_all())?;
            }
        }
        self.sync_entry(file, &open)
    }

    fn remove(&self, file: FileId) -> io::Result<()> {
        let open = lock(&self.others).remove(&file);
        match file {
            FileId::Data if !self.is_replaced()? => {
                self.folder.remove_file(&self.data_name)?;
                self.folder.sync(ITSELF)
            }
            FileId::Log(number) => {
                let path = self.log_path(number);
                let is_ours = match open {
                    Some(open) => self.folder.compare(&path, &open.file)? == Entry::Same,
                    None => !self.is_replaced()?,
                };
                // A log that is back after a crash is told from a newer one by its salt, so nobody waits for the directory.
                if is_ours { self.folder.remove_file(&path) } else { Ok(()) }
            }
            FileId::Data | FileId::Temp(_) | FileId::Stream(_) => Ok(()),
        }
    }

    fn log_path(&self, number: u64) -> PathBuf {
        self.log_dir.join(format!("{number:010}.log"))
    }
}

impl Drop for FileDisk {
    fn drop(&mut self) {
        if self.read_only || self.is_inherited() {
            return;
        }
        if !self.has_open_successor() {
            // Best effort: what stays behind is swept or ignored by the next opener.
            let _ = self.folder.remove_file(&self.log_dir.join(SOCKET_NAME));
            let _ = self.folder.remove_file(&self.log_dir.join("owner"));
            let _ = self.folder.remove_empty_folder(&self.log_dir);
        }
        // A child that is between fork and exec may still have the handle.
        let _ = os::unlock(&self.data.file);
    }
}

fn deleted() -> io::Error {
    io::Error::other("the database's files were deleted or replaced while it was open")
}

/// Whether a request changes the database's own files.
fn is_change(op: &DiskOp) -> bool {
    let file = match op {
        DiskOp::Write { file, .. }
        | DiskOp::Sync { file }
        | DiskOp::Allocate { file, .. }
        | DiskOp::Truncate { file, .. }
        | DiskOp::Remove { file } => *file,
        DiskOp::List | DiskOp::Len { .. } | DiskOp::Read { .. } | DiskOp::OpenStream { .. } => return false,
    };
    matches!(file, FileId::Data | FileId::Log(_))
}

fn log_number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".log")?;
    (digits.len() >= 10).then(|| digits.parse().ok()).flatten()
}

pub(crate) fn read_whole(file: &File, offset: u64, len: usize) -> io::Result<AlignedBuf> {
    let mut bytes = AlignedBuf::zeroed(len);
    let mut done = 0;
    while done < len {
        match file.read_at(&mut bytes[done..], offset + done as u64) {
            Ok(0) => break,
            Ok(count) => done += count,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    bytes.resize(done);
    Ok(bytes)
}

/// Bytes of zeros written at once. Linux keeps in one piece of its page cache what came in one write, and looks at all blocks of
/// the piece at each small write to it: after writes of 1 MiB a commit of 512 bytes costs 1 µs more.
const ZEROS_BYTES: usize = 32 << 10;

fn write_zeros(file: &File, from: u64, to: u64) -> io::Result<()> {
    let zeros = [0; ZEROS_BYTES];
    let mut at = from;
    while at < to {
        let part = zeros.len().min((to - at) as usize);
        file.write_all_at(&zeros[..part], at)?;
        at += part as u64;
    }
    Ok(())
}

/// Reserves space that reads as zeros, so that a later write cannot meet a full disk.
#[cfg(target_os = "linux")]
pub(crate) fn reserve(file: &File, from: u64, to: u64) -> io::Result<()> {
    use rustix::fs::{FallocateFlags, fallocate};
    use rustix::io::Errno;
    loop {
        return match fallocate(file, FallocateFlags::empty(), from, to - from) {
            Ok(()) => Ok(()),
            Err(Errno::INTR) => continue,
            Err(Errno::OPNOTSUPP | Errno::NOSYS) => write_zeros(file, from, to),
            Err(error) => Err(error.into()),
        };
    }
}

/// Asks a file system that copies what is written over (btrfs) to write this empty file in place: what was reserved is there then, also
/// on a full disk. Pages and log have checksums of their own. Where it cannot be had nothing changes.
#[cfg(target_os = "linux")]
fn without_copies(file: &File) {
    use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
    if let Ok(flags) = ioctl_getflags(file) {
        // Most file systems have no such flag.
        let _ = ioctl_setflags(file, flags | IFlags::NOCOW);
    }
}

#[cfg(not(target_os = "linux"))]
fn without_copies(_: &File) {}

#[cfg(not(target_os = "linux"))]
pub(crate) fn reserve(file: &File, from: u64, to: u64) -> io::Result<()> {
    // A length that cannot be had is refused before zeros fill the disk.
    file.set_len(to)?;
    write_zeros(file, from, to).or_else(|error| file.set_len(from).and(Err(error)))
}

/// Makes a folder's entries durable.
pub fn sync_dir(path: &Path) -> io::Result<()> {
    Folder::open(path)?.sync(ITSELF)
}

/// Where the file is, or will be: absolute, without symbolic links.
pub(crate) fn resolve(path: &Path) -> PathBuf {
    /// Links that follow each other; more are a circle, about which the system complains when the file is opened.
    const LINK_COUNT_MAX: usize = 40;
    let mut path = path.to_owned();
    for _ in 0..LINK_COUNT_MAX {
        if let Ok(real) = std::fs::canonicalize(&path) {
            return real;
        }
        // It is not there: a link may lead to where it is to be made.
        match std::fs::read_link(&path) {
            Ok(target) => path = parent_of(&path).join(target),
            Err(_) => break,
        }
    }
    match (std::fs::canonicalize(parent_of(&path)), path.file_name()) {
        (Ok(folder), Some(name)) => folder.join(name),
        _ => path,
    }
}

pub(crate) fn parent_of(path: &Path) -> PathBuf {
    match path.parent() {
        Some(parent) if parent != Path::new("") => parent.to_owned(),
        _ => PathBuf::from("."),
    }
}

fn beside(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

fn in_use(given: &Path, resolved: &Path) -> Error {
    Error::new(
        SqlState::OBJECT_IN_USE,
        format!("database {} is in use by {}", given.display(), Signature::name_of(resolved)),
    )
    .with_hint("One of the two needs the file for itself.")
}

fn process_name() -> String {
    format!("process {} on {}", std::process::id(), host_name())
}

pub(crate) fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname")
        .or_else(|_| std::fs::read_to_string("/etc/hostname"));
    name.ok()
        .or_else(|| std::env::var("COMPUTERNAME").ok().filter(|_| cfg!(windows)))
        .map(|name| name.trim().to_owned())
        .filter(|name| !name.is_empty())
        .unwrap_or_else(|| "this host".into())
}

pub fn disk_error(error: &io::Error) -> DiskError {
    let kind = match error.kind() {
        io::ErrorKind::NotFound => DiskErrorKind::NotFound,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => DiskErrorKind::Full,
        io::ErrorKind::PermissionDenied | io::ErrorKind::ReadOnlyFilesystem => DiskErrorKind::Denied,
        _ => DiskErrorKind::Other,
    };
    let text = error.to_string();
    // The code is kept apart; the standard library puts it into the text too.
    let message = text.split(" (os error").next().unwrap_or(&text).to_owned();
    DiskError { kind, os_code: error.raw_os_error(), message }
}
