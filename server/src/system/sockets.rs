//! Listening on TCP and on a Unix socket.

use super::failed;
use crate::platform::{Listener, Peer, Stream};
use orrery_base::Result;
use orrery_base::task::BoxFuture;
use rustix::net::sockopt;
use std::fs::{self, Permissions};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::net::{TcpListener, UnixListener};

/// Connections that wait to be accepted: pools open many at once.
const BACKLOG: i32 = 4096;
/// A client whose machine has gone, with its locks, is found out after two minutes.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(60);
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(10);
const KEEPALIVE_COUNT: u32 = 6;

/// What a node has sent to another and is not confirmed ends the connection after so long. Else TCP would try again ever more
/// seldom, and a link that is restored would stay silent for as long as it was cut.
#[cfg(target_os = "linux")]
const UNCONFIRMED_MILLIS: u32 = 3000;

/// A connection to another node.
pub(super) async fn connect(address: &str) -> io::Result<Box<dyn Stream>> {
    let stream = tokio::net::TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    #[cfg(target_os = "linux")]
    sockopt::set_tcp_user_timeout(&stream, UNCONFIRMED_MILLIS)?;
    Ok(Box::new(stream))
}

pub(super) struct Tcp {
    listener: TcpListener,
    pub(super) address: SocketAddr,
}

impl Tcp {
    pub(super) fn bind(address: &str) -> Result<Tcp> {
        let bind = || {
            let listener = std::net::TcpListener::bind(address)?;
            rustix::net::listen(&listener, BACKLOG)?;
            listener.set_nonblocking(true)?;
            Ok(Tcp { address: listener.local_addr()?, listener: TcpListener::from_std(listener)? })
        };
        bind().map_err(failed(format!("listen on {address}")))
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
            Ok((Box::new(stream) as _, Peer::Remote(address)))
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
        let bind = || {
            fs::create_dir_all(folder)?;
            if is_abandoned(&path) {
                fs::remove_file(&path)?;
            }
            let unix = Unix { listener: UnixListener::bind(&path)?, path: path.clone() };
            fs::set_permissions(&path, Permissions::from_mode(0o777)).map(|()| unix)
        };
        bind().map_err(failed(format!("listen on {}", path.display())))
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
            let (stream, _) = self.listener.accept().await?;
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
    }
}

pub(super) fn user_name(uid: u32) -> Option<String> {
    uzers::get_user_by_uid(uid)?.name().to_str().map(str::to_owned)
}
