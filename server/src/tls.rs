//! The server's certificate.

use crate::config::invalid;
use orrery_base::Result;
use ring::digest::{SHA256, SHA384, SHA512, digest};
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, alg_id};
use tokio_rustls::rustls::{ServerConfig, crypto};

pub(crate) struct Tls {
    pub(crate) acceptor: TlsAcceptor,
    /// What SCRAM binds to; `None` for a signature that defines no hash.
    pub(crate) end_point: Option<Vec<u8>>,
}

impl Tls {
    /// Reads a chain of certificates, the server's first, and its key. Errors: F0000.
    pub(crate) fn load(chain: &Path, key: &Path) -> Result<Tls> {
        let unusable = |path: &Path, why: &dyn std::fmt::Display| {
            invalid(format!("could not use {}: {why}", path.display()))
        };
        let certificates =
            CertificateDer::pem_file_iter(chain).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let certificates = certificates.map_err(|error| unusable(chain, &error))?;
        let own = certificates.first().ok_or_else(|| unusable(chain, &"it has no certificate"))?;
        let end_point = end_point(own);
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
        #[expect(
            deprecated,
            reason = "it has no post-quantum key exchange, but builds in a third of the time"
        )]
        let config = ServerConfig::builder_with_provider(crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .and_then(|it| it.with_no_client_auth().with_single_cert(certificates, secret));
        Ok(Tls { acceptor: Arc::new(config.map_err(|error| unusable(key, &error))?).into(), end_point })
    }
}

/// The certificate's hash by the function that its signature uses (RFC 5929, 4.1).
fn end_point(certificate: &[u8]) -> Option<Vec<u8>> {
    // Only the version and a serial number of at most 20 bytes stand before the signature's algorithm.
    let head = certificate.get(..64)?;
    let hashes = [
        (alg_id::RSA_PKCS1_SHA256, &SHA256),
        (alg_id::RSA_PKCS1_SHA384, &SHA384),
        (alg_id::RSA_PKCS1_SHA512, &SHA512),
        (alg_id::ECDSA_SHA256, &SHA256),
        (alg_id::ECDSA_SHA384, &SHA384),
        (alg_id::ECDSA_SHA512, &SHA512),
    ];
    let (_, hash) = hashes.iter().find(|(id, _)| head.windows(id.len()).any(|it| it == id.as_ref()))?;
    Some(digest(hash, certificate).as_ref().to_vec())
}
