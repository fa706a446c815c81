//! Locks, identities and permissions of files on Unix.

use super::Identity;
use std::fs::{File, Metadata, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

pub use std::os::unix::fs::FileExt;

/// Takes the lock of a database's writer. It keeps nobody from reading, and ends with the process.
pub fn try_lock(file: &File) -> Result<(), TryLockError> {
    file.try_lock()
}

pub fn unlock(file: &File) -> io::Result<()> {
    file.unlock()
}

/// Whether another handle has [`try_lock`].
pub fn is_locked(file: File) -> bool {
    matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
}

pub fn identity(file: &File) -> io::Result<Identity> {
    file.metadata().map(identity_in)
}

/// Where an open file is now, after it or a folder above it was moved.
pub fn current_path(file: &File) -> io::Result<std::path::PathBuf> {
    #[cfg(target_vendor = "apple")]
    return Ok(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(
        rustix::fs::getpath(file)?.to_bytes(),
    )
    .into());
    #[cfg(not(target_vendor = "apple"))]
    std::fs::read_link(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(file)))
}

/// Of a file or a folder.
pub fn identity_at(path: &Path) -> io::Result<Identity> {
    path.metadata().map(identity_in)
}

fn identity_in(found: Metadata) -> Identity {
    Identity { device: found.dev(), number: found.ino() }
}

/// How many names it has; 0 once it is deleted.
#[allow(clippy::useless_conversion, reason = "the field's type differs between processors")]
pub fn link_count(file: &File) -> io::Result<u64> {
    // Once somebody has asked for a file's times, Linux gives its next write a new time, and the next sync must then write the inode too.
    // Some sandboxes refuse `statx`.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, StatxFlags, statx};
        if let Ok(found) = statx(file, c"", AtFlags::EMPTY_PATH, StatxFlags::NLINK)
            && found.stx_mask & StatxFlags::NLINK.bits() != 0
        {
            return Ok(found.stx_nlink.into());
        }
    }
    Ok(rustix::fs::fstat(file)?.st_nlink.into())
}

/// Who may read, write and execute.
pub fn mode(found: &Metadata) -> u32 {
    found.mode() & 0o777
}

pub fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

/// Options under which a new file gets this mode, less the umask.
pub fn options_with_mode(mode: u32) -> OpenOptions {
    let mut options = File::options();
    options.mode(mode);
    options
}

/// Gives a file the owner and the group of another.
pub fn copy_owner(path: &Path, like: &Metadata) -> io::Result<()> {
    std::os::unix::fs::lchown(path, Some(like.uid()), Some(like.gid()))
}

/// The bytes in use on a file's disk, and those that this user may still take.
pub(crate) fn disk_space(path: &Path) -> io::Result<(u64, u64)> {
    let disk = rustix::fs::statvfs(path)?;
    Ok((
        disk.f_blocks.saturating_sub(disk.f_bfree).saturating_mul(disk.f_frsize),
        disk.f_bavail.saturating_mul(disk.f_frsize),
    ))
}
