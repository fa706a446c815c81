//! Where a node tells clients to reach it (`orrery.cluster`, and the endpoints of Flight).

use crate::config::{Config, invalid};
use orrery_base::Result;
use std::net::IpAddr;

impl Config {
    /// `peer` is the node's address among the peers. Errors: F0000.
    pub(super) fn client_address(&self, peer: &str) -> Result<Option<String>> {
        match &self.advertise {
            Some(given) if split(given).is_none() => {
                Err(invalid(format!("advertise is HOST:PORT, not \"{given}\"")))
            }
            Some(given) => Ok(Some(given.clone())),
            None => Ok(self.listen.iter().find_map(|it| derived(it, peer))),
        }
    }

    /// The host is the advertised one, if there is one.
    pub(super) fn flight_uri(&self, peer: &str) -> Option<String> {
        let listen = self.flight.as_ref()?;
        // A port alone is on loopback.
        let listen = if listen.contains(':') { listen.clone() } else { format!("127.0.0.1:{listen}") };
        let address = derived(&listen, self.advertise.as_deref().unwrap_or(peer))?;
        Some(format!("{}://{address}", if self.tls_key.is_some() { "grpc+tls" } else { "grpc+tcp" }))
    }
}

fn derived(listen: &str, peer: &str) -> Option<String> {
    let ((host, port), (peer_host, _)) = (split(listen)?, split(peer)?);
    let ip = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>();
    let is_loopback = |host| host == "localhost" || ip(host).is_ok_and(|it| it.is_loopback());
    if ip(host).is_ok_and(|it| it.is_unspecified()) {
        return Some(format!("{peer_host}:{port}"));
    }
    // On another machine, a loopback address is another server's.
    (!is_loopback(host) || is_loopback(peer_host)).then(|| listen.to_owned())
}

fn split(address: &str) -> Option<(&str, u16)> {
    let (host, port) = address.rsplit_once(':').filter(|it| !it.0.is_empty())?;
    Some((host, port.parse().ok().filter(|it| *it > 0)?))
}
