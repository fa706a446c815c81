//! What servers and clients share of TLS: the cryptography, the fields of [`Certificate`]s, and [`Trust`] in a server's.

mod certificate;
mod trust;

pub use certificate::{Certificate, PublicKey};
pub use tokio_rustls::rustls;
pub use trust::{Authorities, NameCheck, Trust};

use rustls::crypto::{self, CryptoProvider};
use rustls::pki_types::pem::PemObject;
use std::path::Path;
use std::sync::Arc;

/// The ciphers and key exchanges of all connections.
#[cfg(feature = "post-quantum")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(crypto::aws_lc_rs::default_provider())
}

/// The ciphers and key exchanges of all connections.
#[cfg(not(feature = "post-quantum"))]
#[expect(deprecated, reason = "it has no post-quantum key exchange, but builds in a third of the time")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(crypto::ring::default_provider())
}

/// Reads the items of one kind in a PEM file, of which there must be one at least. `what` names the kind in the reason for a failure.
pub fn read_pem<T: PemObject>(path: &Path, what: &str) -> Result<Vec<T>, String> {
    let items = T::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<T>, _>>);
    match items {
        Ok(items) if items.is_empty() => Err(format!("could not use {}: it has no {what}", path.display())),
        Ok(items) => Ok(items),
        Err(error) => Err(format!("could not use {}: {error}", path.display())),
    }
}
