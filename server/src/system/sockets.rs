//! Listening on TCP and on a Unix socket.

use super::failed;
use crate::platform::{Listener, Peer, Stream};
use orrery_base::Result;
use orrery_base::task::BoxFuture;
use rustix::net::sockopt;
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket, UnixListener};

/// Connections that wait to be accepted: pools open many at once.
const BACKLOG: u32 = 4096;
/// How often a Unix socket's file is looked for: cleaners of `/tmp` remove it.
const FILE_CHECK_PAUSE: Duration = Duration::from_secs(5);
/// An idle client whose machine has gone, with its locks, is found out after two minutes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_COUNT: u32 = 6;

/// What a node has sent to another and is not confirmed ends the connection after so long. Else TCP would try again ever more
/// seldom, and a link that is restored would stay silent for as long as it was cut.
#[cfg(target_os = "linux")]
const UNCONFIRMED_MILLIS: u32 = 3000;

/// A connection to another node.
pub(super) async fn connect(address: &str, may_stall: bool) -> io::Result<Box<dyn Stream>> {
    let stream = tokio::net::TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(&stream, if may_stall { 0 } else { UNCONFIRMED_MILLIS })?;
    #[cfg(not(target_os = "linux"))]
    let _ = may_stall;
    Ok(Box::new(stream))
}

pub(super) struct Tcp {
    listener: TcpListener,
    pub(super) address: SocketAddr,
}

impl Tcp {
    /// Listens on every address of each `HOST:PORT`. Of a host's several, one is enough: the machine may lack IPv6.
    pub(super) fn bind_all(names: &[String], user_timeout: Duration) -> Result<Vec<Tcp>> {
        let resolve = |name: &String| {
            name.to_socket_addrs().map(Vec::from_iter).map_err(failed(format!("listen on {name}")))
        };
        let resolved = names.iter().map(resolve).collect::<Result<Vec<_>>>()?;
        // By itself, `[::]` also takes the clients of IPv4.
        let has_v4 = |port| resolved.iter().flatten().any(|it| it.is_ipv4() && it.port() == port);
        let mut all: Vec<Tcp> = Vec::new();
        for (name, addresses) in names.iter().zip(&resolved) {
            let (first, mut failure) = (all.len(), io::Error::from(io::ErrorKind::AddrNotAvailable));
            for mut address in addresses.iter().copied() {
                let is_v6_only = has_v4(address.port());
                address.set_port(all.get(first).map_or(address.port(), |it| it.address.port()));
                match Tcp::bind(address, is_v6_only, user_timeout) {
                    Ok(tcp) => all.push(tcp),
                    Err(error) => failure = error,
                }
            }
            if all.len() == first {
                return Err(failed(format!("listen on {name}"))(failure));
            }
        }
        Ok(all)
    }

    fn bind(address: SocketAddr, is_v6_only: bool, user_timeout: Duration) -> io::Result<Tcp> {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        if address.is_ipv6() && is_v6_only {
            sockopt::set_ipv6_v6only(&socket, true)?;
        }
        // Accepted sockets inherit it.
        #[cfg(target_os = "linux")]
        sockopt::set_tcp_user_timeout(&socket, user_timeout.as_millis().min(i32::MAX as u128) as u32)?;
        #[cfg(not(target_os = "linux"))]
        let _ = user_timeout;
        socket.bind(address)?;
        let listener = socket.listen(BACKLOG)?;
        Ok(Tcp { address: listener.local_addr()?, listener })
    }
}

impl Listener for Tcp {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>> {
        Box::pin(async {
            let (stream, address) = self.listener.accept().await?;
            stream.set_nodelay(true)?;
            sockopt::set_socket_keepalive(&stream, true)?;
            sockopt::set_tcp_keepidle(&stream, KEEPALIVE_IDLE)?;
            sockopt::set_tcp_keepintvl(&stream, KEEPALIVE_INTERVAL)?;
            sockopt::set_tcp_keepcnt(&stream, KEEPALIVE_COUNT)?;
            let peer = Peer::Remote(address, stream.local_addr()?);
            Ok((Box::new(stream) as _, peer))
        })
    }
}

/// Its file goes with it.
pub(super) struct Unix {
    listener: UnixListener,
    pub(super) path: PathBuf,
}

impl Unix {
    /// Everybody may connect: the rules say who comes in.
    pub(super) fn bind(folder: &Path, name: &str) -> Result<Unix> {
        let path = folder.join(name);
        let listener = bind_path(&path).map_err(failed(format!("listen on {}", path.display())))?;
        Ok(Unix { listener, path })
    }

    /// Accepts a connection, and meanwhile makes the socket's file again if it is gone.
    async fn next(&mut self) -> io::Result<tokio::net::UnixStream> {
        loop {
            match tokio::time::timeout(FILE_CHECK_PAUSE, self.listener.accept()).await {
                Ok(accepted) => return Ok(accepted?.0),
                Err(_) if self.path.exists() => {}
                Err(_) => {
                    self.listener = bind_path(&self.path)?;
                    tracing::warn!(socket = %self.path.display(), "the socket's file was removed, and is made again");
                }
            }
        }
    }
}

fn bind_path(path: &Path) -> io::Result<UnixListener> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    if is_abandoned(path) {
        fs::remove_file(path)?;
    }
    let listener = UnixListener::bind(path)?;
    fs::set_permissions(path, Permissions::from_mode(0o777))?;
    // PostgreSQL takes over a socket unless this file names a process that runs. The socket works without it.
    let lock = lock_file_of(path);
    drop(fs::remove_file(&lock));
    drop(fs::File::create_new(lock).and_then(|mut it| writeln!(it, "{}", std::process::id())));
    Ok(listener)
}

fn lock_file_of(socket: &Path) -> PathBuf {
    let mut name = socket.as_os_str().to_owned();
    name.push(".lock");
    name.into()
}

/// Tells systemd how the server is, if its unit has `Type=notify`.
pub(super) fn notify_supervisor(state: &str) {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return };
    if let Err(error) = UnixDatagram::unbound().and_then(|it| it.send_to(state.as_bytes(), path)) {
        tracing::warn!(%error, "could not notify the service manager");
    }
}

/// Whether it is the socket of a server that has died.
fn is_abandoned(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|it| it.file_type().is_socket())
        && std::os::unix::net::UnixStream::connect(path)
            .is_err_and(|it| it.kind() == io::ErrorKind::ConnectionRefused)
}

impl Listener for Unix {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, Peer)>> {
        Box::pin(async {
            let stream = self.next().await?;
            let peer = match stream.peer_cred()?.uid() {
                uid if uid == rustix::process::geteuid().as_raw() => Peer::Owner,
                // The name may come from a directory service.
                uid => Peer::Local(tokio::task::block_in_place(|| user_name(uid))),
            };
            Ok((Box::new(stream) as _, peer))
        })
    }
}

impl Drop for Unix {
    fn drop(&mut self) {
        // One that stays is found abandoned by the next server.
        drop(fs::remove_file(&self.path));
        drop(fs::remove_file(lock_file_of(&self.path)));
    }
}

pub(super) fn user_name(uid: u32) -> Option<String> {
    uzers::get_user_by_uid(uid)?.name().to_str().map(str::to_owned)
}
