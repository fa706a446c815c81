//! Locks, identities and positioned I/O on Windows. Each function does what its namesake for Unix does.
//!
//! - Both kinds of sync are `FlushFileBuffers`, which writes a file's data and metadata and flushes the drive's cache.
//! - A lock of `LockFileEx` is mandatory: nobody else can read the range. So ours is on one byte far beyond any file's end, which is allowed.
//! - The system releases the locks of a process that has died, but not at once. A driver that closes unlocks first.
//! - There are no modes. A new file inherits the access control list of its folder.
#![allow(unsafe_code, reason = "std has no locks of ranges, no identities of files and no durable rename")]

use super::Identity;
use std::fs::{File, Metadata, OpenOptions, TryLockError};
use std::io;
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt as _, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::Path;
use windows_sys::Win32::Foundation::ERROR_LOCK_VIOLATION;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, GetFileInformationByHandle,
    LOCKFILE_EXCLUSIVE_LOCK, LOCKFILE_FAIL_IMMEDIATELY, LockFileEx, MOVEFILE_REPLACE_EXISTING,
    MOVEFILE_WRITE_THROUGH, MoveFileExW, UnlockFile,
};
use windows_sys::Win32::System::IO::OVERLAPPED;

/// The upper half of the locked byte's offset, which is 2^62.
const LOCK_OFFSET_HIGH: u32 = 1 << 30;

/// Each call names its offset, so threads can share a handle. Unlike on Unix, it also moves the handle's position.
pub trait FileExt {
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize>;

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize>;

    fn read_exact_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        whole(into.len(), io::ErrorKind::UnexpectedEof, |done| {
            self.read_at(&mut into[done..], offset + done as u64)
        })
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        whole(bytes.len(), io::ErrorKind::WriteZero, |done| {
            self.write_at(&bytes[done..], offset + done as u64)
        })
    }
}

impl FileExt for File {
    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<usize> {
        self.seek_read(into, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<usize> {
        self.seek_write(bytes, offset)
    }
}

fn whole(
    length: usize,
    stalled: io::ErrorKind,
    mut step: impl FnMut(usize) -> io::Result<usize>,
) -> io::Result<()> {
    let mut done = 0;
    while done < length {
        done += Some(step(done)?).filter(|count| *count > 0).ok_or(stalled)?;
    }
    Ok(())
}

pub fn try_lock(file: &File) -> Result<(), TryLockError> {
    lock_byte(file, LOCKFILE_EXCLUSIVE_LOCK)
}

pub fn unlock(file: &File) -> io::Result<()> {
    // SAFETY: the handle is open.
    checked(unsafe { UnlockFile(file.as_raw_handle(), 0, LOCK_OFFSET_HIGH, 1, 0) })
}

pub fn is_locked(file: File) -> bool {
    matches!(lock_byte(&file, 0).map(|()| unlock(&file)), Err(TryLockError::WouldBlock))
}

fn lock_byte(file: &File, flags: u32) -> Result<(), TryLockError> {
    let mut place = OVERLAPPED::default();
    place.Anonymous.Anonymous.OffsetHigh = LOCK_OFFSET_HIGH;
    // SAFETY: the handle is open and synchronous, so the system is done with `place` when the call returns.
    let locked = checked(unsafe {
        LockFileEx(file.as_raw_handle(), flags | LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &mut place)
    });
    locked.map_err(|error| {
        if has_code(&error, &[ERROR_LOCK_VIOLATION]) {
            TryLockError::WouldBlock
        } else {
            TryLockError::Error(error)
        }
    })
}

pub fn identity(file: &File) -> io::Result<Identity> {
    information(file).map(|found| Identity {
        device: found.dwVolumeSerialNumber.into(),
        number: u64::from(found.nFileIndexHigh) << 32 | u64::from(found.nFileIndexLow),
    })
}

pub fn identity_at(path: &Path) -> io::Result<Identity> {
    // A handle without any access conflicts with no other, and the flag admits folders.
    identity(&File::options().access_mode(0).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)?)
}

pub fn link_count(file: &File) -> io::Result<u64> {
    information(file).map(|found| found.nNumberOfLinks.into())
}

fn information(file: &File) -> io::Result<BY_HANDLE_FILE_INFORMATION> {
    let mut found = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: the handle is open, and `found` has the type that the call fills.
    checked(unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut found) }).map(|()| found)
}

pub fn mode(_: &Metadata) -> u32 {
    0o666
}

pub fn set_mode(_: &File, _: u32) -> io::Result<()> {
    Ok(())
}

pub fn options_with_mode(_: u32) -> OpenOptions {
    File::options()
}

pub fn copy_owner(_: &Path, _: &Metadata) -> io::Result<()> {
    Ok(())
}

pub(crate) fn disk_space(path: &Path) -> io::Result<(u64, u64)> {
    let folder = wide(&path.with_file_name(""));
    let mut available = 0;
    let mut total = 0;
    // SAFETY: the name ends with a NUL, and the last result may be left out.
    checked(unsafe {
        GetDiskFreeSpaceExW(folder.as_ptr(), &mut available, &mut total, std::ptr::null_mut())
    })?;
    Ok((total.saturating_sub(available), available))
}

/// Returns when the new name is on the disk. Nobody may have a file of that name open.
pub(super) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    // SAFETY: both names end with a NUL, and live until the end of the statement.
    checked(unsafe {
        MoveFileExW(
            wide(from).as_ptr(),
            wide(to).as_ptr(),
            MOVEFILE_REPLACE_EXISTING | MOVEFILE_WRITE_THROUGH,
        )
    })
}

pub(super) fn has_code(error: &io::Error, codes: &[u32]) -> bool {
    error.raw_os_error().is_some_and(|code| codes.contains(&code.cast_unsigned()))
}

fn wide(path: &Path) -> Vec<u16> {
    path.as_os_str().encode_wide().chain([0]).collect()
}

fn checked(status: i32) -> io::Result<()> {
    if status == 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}
