//! Unix sockets between the processes that share a database file.
//!
//! A forked child gets none of them. Otherwise the other end would not notice that the parent has died.
#![allow(unsafe_code, reason = "only the C library gives the credentials of any peer")]

use crate::fork::{Birth, CloseOnFork};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::{self, AddressFamily, RecvFlags, SocketAddrUnix, SocketType};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The longest path in a socket's address on macOS. Linux allows 107 bytes.
const PATH_BYTES_MAX: usize = 103;

/// A connected socket.
pub struct Socket {
    // It must be dropped before the stream.
    _close_on_fork: CloseOnFork,
    stream: UnixStream,
}

/// The process at the other end.
#[derive(Clone, Copy)]
pub struct Peer {
    pub is_same_user: bool,
    pub is_this_process: bool,
}

impl Socket {
    fn new(stream: UnixStream) -> Socket {
        Socket { _close_on_fork: CloseOnFork::new(&stream), stream }
    }

    /// Connects, with a timeout for that and for each later read and write.
    pub fn connect(path: &Path, timeout: Duration) -> io::Result<Socket> {
        #[cfg(target_os = "linux")]
        let descriptor =
            net::socket_with(AddressFamily::UNIX, SocketType::STREAM, net::SocketFlags::CLOEXEC, None)?;
        #[cfg(not(target_os = "linux"))]
        let descriptor = {
            let descriptor = net::socket(AddressFamily::UNIX, SocketType::STREAM, None)?;
            rustix::io::fcntl_setfd(&descriptor, rustix::io::FdFlags::CLOEXEC)?;
            net::sockopt::set_socket_nosigpipe(&descriptor, true)?;
            descriptor
        };
        let socket = Socket::new(descriptor.into());
        socket.set_read_timeout(Some(timeout))?;
        // Linux also applies this one to a listener whose queue is full, as that of a stopped process becomes.
        socket.set_write_timeout(Some(timeout))?;
        by_short_path(path, |path| {
            Ok(rustix::io::retry_on_intr(|| net::connect(&socket.stream, &SocketAddrUnix::new(path)?))?)
        })?;
        Ok(socket)
    }

    #[cfg(target_os = "linux")]
    pub fn peer(&self) -> io::Result<Peer> {
        // The process id is 0 if the peer is in another container, which rustix's type cannot hold.
        let peer =
            self.option(libc::SOL_SOCKET, libc::SO_PEERCRED, libc::ucred { pid: 0, uid: 0, gid: 0 })?;
        Ok(Peer::of(peer.uid, peer.pid))
    }

    #[cfg(not(target_os = "linux"))]
    pub fn peer(&self) -> io::Result<Peer> {
        let mut user = 0;
        // SAFETY: the descriptor is open, and both pointers are to integers that live through the call.
        if unsafe { libc::getpeereid(std::os::fd::AsRawFd::as_raw_fd(&self.stream), &mut user, &mut 0) } != 0
        {
            return Err(io::Error::last_os_error());
        }
        #[cfg(target_vendor = "apple")]
        let process = self.option(libc::SOL_LOCAL, libc::LOCAL_PEERPID, 0)?;
        #[cfg(not(target_vendor = "apple"))]
        let process = 0;
        Ok(Peer::of(user, process))
    }

    /// Reads an option whose value consists of integers.
    fn option<T: Copy>(&self, level: i32, name: i32, mut value: T) -> io::Result<T> {
        let mut length = size_of::<T>() as libc::socklen_t;
        // SAFETY: the descriptor is open, the system writes at most `length` bytes, and any bytes are a valid value.
        let status = unsafe {
            libc::getsockopt(
                std::os::fd::AsRawFd::as_raw_fd(&self.stream),
                level,
                name,
                (&raw mut value).cast(),
                &mut length,
            )
        };
        if status == 0 { Ok(value) } else { Err(io::Error::last_os_error()) }
    }

    /// Whether the other end has hung up. It never waits.
    pub fn is_abandoned(&self) -> bool {
        match net::recv(&self.stream, &mut [0_u8; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT) {
            Ok((count, _)) => count == 0,
            Err(error) => !is_transient(&error.into()),
        }
    }
}

impl std::ops::Deref for Socket {
    type Target = UnixStream;
    fn deref(&self) -> &UnixStream {
        &self.stream
    }
}

impl Peer {
    fn of(user: libc::uid_t, process: libc::pid_t) -> Peer {
        Peer {
            is_same_user: user == rustix::process::geteuid().as_raw(),
            is_this_process: process.cast_unsigned() == std::process::id(),
        }
    }
}

/// Whether the same call may succeed later.
pub fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted)
}

/// A listening socket that only this system user can connect to.
pub struct Listener {
    // It must be dropped before the socket.
    _close_on_fork: CloseOnFork,
    socket: UnixListener,
    stop: Bell,
}

impl Listener {
    /// Nothing may have the name. Whoever calls it removes the name later.
    pub fn bind(path: &Path) -> io::Result<Listener> {
        let socket = by_short_path(path, |path| UnixListener::bind(path))?;
        let listener = Listener { _close_on_fork: CloseOnFork::new(&socket), socket, stop: Bell::new()? };
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
        listener.socket.set_nonblocking(true).map(|()| listener)
    }

    /// Waits for a connection. Returns `None` after [`Listener::stop`].
    pub fn accept(&self) -> io::Result<Option<Socket>> {
        while !self.stop.wait_with(self.socket.as_fd(), Interest::Read, None)? {
            match self.socket.accept() {
                // macOS hands the listener's mode down.
                Ok((stream, _)) => {
                    let socket = Socket::new(stream);
                    return socket.set_nonblocking(false).map(|()| Some(socket));
                }
                Err(error) if is_transient(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    pub fn stop(&self) {
        self.stop.ring();
    }
}

/// Wakes a thread that waits for a socket.
pub struct Bell {
    sender: UnixStream,
    receiver: UnixStream,
    birth: Birth,
}

/// What a thread waits to do with a socket.
#[derive(Clone, Copy, Default)]
pub enum Interest {
    #[default]
    Read,
    Write,
}

impl Bell {
    pub fn new() -> io::Result<Bell> {
        let (sender, receiver) = UnixStream::pair()?;
        sender.set_nonblocking(true)?;
        receiver.set_nonblocking(true)?;
        Ok(Bell { sender, receiver, birth: Birth::here() })
    }

    pub fn ring(&self) {
        if !self.birth.is_inherited() {
            // If the buffer is full, it has been rung already.
            let _ = (&self.sender).write(&[0]);
        }
    }

    /// Waits for the bell, the socket or the timeout, or for less. Returns whether the bell has rung since the last call.
    pub fn wait_with(
        &self,
        socket: BorrowedFd<'_>,
        interest: Interest,
        timeout: Option<Duration>,
    ) -> io::Result<bool> {
        let events = match interest {
            Interest::Read => PollFlags::IN,
            Interest::Write => PollFlags::OUT,
        };
        let mut watched = [PollFd::new(&self.receiver, PollFlags::IN), PollFd::new(&socket, events)];
        match poll(&mut watched, timeout.and_then(|timeout| Timespec::try_from(timeout).ok()).as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {
                Ok(!watched[0].revents().is_empty() && (&self.receiver).read(&mut [0; 64]).is_ok())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Calls `work` with a path of the same file that fits into a socket's address.
fn by_short_path<T>(path: &Path, work: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
    let Some((folder, name)) =
        path.parent().zip(path.file_name()).filter(|_| path.as_os_str().len() > PATH_BYTES_MAX)
    else {
        return work(path);
    };
    let held = std::fs::File::open(folder)?;
    let by_descriptor = PathBuf::from(format!("/proc/self/fd/{}", std::os::fd::AsRawFd::as_raw_fd(&held)));
    if by_descriptor.is_dir() {
        return work(&by_descriptor.join(name));
    }
    // The sticky bit of the folder keeps other users from replacing the link.
    let link = PathBuf::from(format!("/tmp/orrery-{:016x}", crate::entropy()));
    std::os::unix::fs::symlink(folder, &link)?;
    let outcome = work(&link.join(name));
    std::fs::remove_file(&link).and(outcome)
}
