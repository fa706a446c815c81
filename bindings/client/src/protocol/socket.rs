//! Opens a TCP, TLS or Unix socket to a server.

use super::address::SslMode;
use super::tls::{self, TlsStream};
use super::{Address, Host};
use orrerydb::{Error, Result, SqlState};
use rustix::net::sockopt;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, ToSocketAddrs};
#[cfg(unix)]
use std::os::unix::net::UnixStream;
use std::time::Duration;

const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];
/// A statement may take hours, so only TCP can tell that its server has vanished.
const KEEPALIVE: Duration = Duration::from_secs(5);

pub trait Socket: Read + Write + Send {
    fn set_timeout(&self, timeout: Option<Duration>) -> io::Result<()>;

    fn is_encrypted(&self) -> bool {
        false
    }

    /// The hash of the server's certificate, for channel binding.
    fn end_point(&self) -> Option<Vec<u8>> {
        None
    }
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

    fn is_encrypted(&self) -> bool {
        true
    }

    fn end_point(&self) -> Option<Vec<u8>> {
        orrery_tls::Certificate::parse(self.conn.peer_certificates()?.first()?)?.end_point()
    }
}

/// One that was closed.
impl Socket for io::Empty {
    fn set_timeout(&self, _: Option<Duration>) -> io::Result<()> {
        Ok(())
    }
}

/// Without `asks_for_tls` it stays in clear. With it, it does so only if the server has no TLS and `sslmode` allows that.
pub fn open(address: &Address, host: &Host, asks_for_tls: bool) -> Result<Box<dyn Socket>> {
    let (name, port) = host;
    let failed = |why: io::Error| {
        Error::new(
            SqlState::CONNECTION_FAILURE,
            format!("could not connect to the {} at {name}:{port}: {why}", address.side),
        )
    };
    let pinned = address.pinned.iter().filter(|(own, _)| own == host);
    let pinned = Vec::from_iter(pinned.map(|(_, ip)| SocketAddr::new(*ip, *port)));
    #[cfg(unix)]
    if name.starts_with('/') && pinned.is_empty() {
        if address.get("requirepeer").is_some() {
            return Err(Error::unsupported("requirepeer"));
        }
        return Ok(Box::new(UnixStream::connect(format!("{name}/.s.PGSQL.{port}")).map_err(failed)?));
    }
    let places = if pinned.is_empty() {
        (name.as_str(), *port).to_socket_addrs().map_err(failed)?.collect()
    } else {
        pinned
    };
    let mut socket = connect(address, &places).map_err(failed)?;
    if !asks_for_tls {
        return Ok(Box::new(socket));
    }
    let is_direct = address.get("sslnegotiation") == Some("direct");
    if !is_direct {
        let mut answer = [0];
        socket.write_all(&SSL_REQUEST).and_then(|()| socket.read_exact(&mut answer)).map_err(failed)?;
        match &answer {
            b"S" => {}
            b"N" if address.ssl_mode < SslMode::Require => return Ok(Box::new(socket)),
            _ => return Err(failed(io::Error::other("it does not offer TLS"))),
        }
    }
    let mut stream = tls::wrap(socket, address, name)?;
    while stream.conn.is_handshaking() {
        stream.conn.complete_io(&mut stream.sock).map_err(failed)?;
    }
    if is_direct && stream.conn.alpn_protocol().is_none() {
        return Err(failed(io::Error::other("it does not speak PostgreSQL's protocol under direct TLS")));
    }
    Ok(Box::new(stream))
}

fn connect(address: &Address, places: &[SocketAddr]) -> io::Result<TcpStream> {
    let timeout = address.connect_timeout();
    let mut socket = Err(io::Error::other("the name has no address"));
    for place in places {
        socket = socket.or_else(|_| TcpStream::connect_timeout(place, timeout));
    }
    let socket = socket?;
    socket.set_nodelay(true)?;
    socket.set_read_timeout(Some(timeout))?;
    let positive = |name| address.integer(name).filter(|value| *value > 0).map(i32::unsigned_abs);
    if address.integer("keepalives") != Some(0) {
        let time = |name| positive(name).map_or(KEEPALIVE, |seconds| Duration::from_secs(seconds.into()));
        sockopt::set_socket_keepalive(&socket, true)?;
        sockopt::set_tcp_keepidle(&socket, time("keepalives_idle"))?;
        sockopt::set_tcp_keepintvl(&socket, time("keepalives_interval"))?;
        positive("keepalives_count").map_or(Ok(()), |count| sockopt::set_tcp_keepcnt(&socket, count))?;
    }
    #[cfg(target_os = "linux")]
    if let Some(millis) =
        positive("tcp_user_timeout").or(address.silence_max.map(|time| time.as_millis() as u32))
    {
        sockopt::set_tcp_user_timeout(&socket, millis)?;
    }
    Ok(socket)
}
