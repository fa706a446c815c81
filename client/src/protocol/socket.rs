//! Opens a TCP, TLS or Unix socket to a server.

use super::Address;
use super::tls::{self, TlsStream};
use orrerydb::{Error, Result, SqlState};
use rustix::net::sockopt;
use std::io::{self, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
#[cfg(unix)]
use std::os::unix::net::UnixStream;
use std::time::Duration;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// A statement may take hours, so only TCP can tell that its server has vanished.
const KEEPALIVE: Duration = Duration::from_secs(5);

pub trait Socket: Read + Write + Send {
    fn set_timeout(&self, timeout: Option<Duration>) -> io::Result<()>;
}

impl Socket for TcpStream {
    fn set_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.set_read_timeout(timeout)
    }
}

#[cfg(unix)]
impl Socket for UnixStream {
    fn set_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.set_read_timeout(timeout)
    }
}

impl Socket for TlsStream {
    fn set_timeout(&self, timeout: Option<Duration>) -> io::Result<()> {
        self.sock.set_read_timeout(timeout)
    }
}

/// One that was closed.
impl Socket for io::Empty {
    fn set_timeout(&self, _: Option<Duration>) -> io::Result<()> {
        Ok(())
    }
}

pub fn open(address: &Address, (host, port): &(String, u16), timeout: Duration) -> Result<Box<dyn Socket>> {
    let failed = |why: io::Error| {
        Error::new(
            SqlState::CONNECTION_FAILURE,
            format!("could not connect to the {} at {host}:{port}: {why}", address.side),
        )
    };
    #[cfg(unix)]
    if host.starts_with('/') {
        return Ok(Box::new(UnixStream::connect(format!("{host}/.s.PGSQL.{port}")).map_err(failed)?));
    }
    let (mut socket, mut answer) = (connect(host, *port, timeout).map_err(failed)?, *b"N");
    #[cfg(target_os = "linux")]
    if let Some(time) = address.silence_max {
        sockopt::set_tcp_user_timeout(&socket, time.as_millis() as u32).map_err(|it| failed(it.into()))?;
    }
    if address.ssl_mode() != "disable" {
        socket.write_all(&SSL_REQUEST).and_then(|()| socket.read_exact(&mut answer)).map_err(failed)?;
    }
    match (&answer, address.ssl_mode()) {
        (b"S", _) => Ok(Box::new(tls::wrap(socket, address, host)?)),
        (b"N", "disable" | "allow" | "prefer") => Ok(Box::new(socket)),
        _ => Err(failed(io::Error::other("it does not offer TLS"))),
    }
}

fn connect(host: &str, port: u16, timeout: Duration) -> io::Result<TcpStream> {
    let mut socket = Err(io::Error::other("the name has no address"));
    for address in (host, port).to_socket_addrs()? {
        socket = socket.or_else(|_| TcpStream::connect_timeout(&address, timeout));
    }
    let socket = socket?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(timeout))?;
    sockopt::set_socket_keepalive(&socket, true)?;
    sockopt::set_tcp_keepidle(&socket, KEEPALIVE)?;
    sockopt::set_tcp_keepintvl(&socket, KEEPALIVE)?;
    Ok(socket)
}
