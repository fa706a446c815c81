//! The server's certificate.

use crate::config::invalid;
use crate::platform::Stream;
use orrery_base::Result;
use orrery_engine::Encryption;
use ring::digest::{SHA256, SHA384, SHA512, digest};
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, alg_id};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ProtocolVersion, ServerConfig, ServerConnection, crypto};

/// The name of PostgreSQL's protocol in ALPN.
const PROTOCOL: &[u8] = b"postgresql";

pub(crate) struct Tls {
    pub(crate) for_http: TlsAcceptor,
    for_postgres: TlsAcceptor,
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
        let provider = Arc::new(crypto::ring::default_provider());
        let kinds = "it is no key of RSA (2,048 bits or more), ECDSA (P-256, P-384) or Ed25519";
        let signer = provider.key_provider.load_private_key(secret).map_err(|_| unusable(key, &kinds))?;
        // The library's own comparison would parse the certificate, and knows only X.509 version 3.
        if signer.public_key().is_some_and(|public| !has_key(own, &public)) {
            return Err(unusable(
                key,
                &format!("it is not the key of the first certificate in {}", chain.display()),
            ));
        }
        let resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(certificates, signer)));
        let versions = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let for_http = versions
            .map_err(|error| unusable(chain, &error))?
            .with_no_client_auth()
            .with_cert_resolver(resolver);
        let mut for_postgres = for_http.clone();
        for_postgres.alpn_protocols = vec![PROTOCOL.to_vec()];
        Ok(Tls {
            for_http: Arc::new(for_http).into(),
            for_postgres: Arc::new(for_postgres).into(),
            end_point,
        })
    }

    /// The handshake with a client of PostgreSQL's protocol. One that begins with it must name that protocol, so that no other
    /// protocol's client can be led here.
    pub(crate) async fn accept(
        &self,
        stream: Box<dyn Stream>,
        is_direct: bool,
    ) -> io::Result<(Box<dyn Stream>, Encryption)> {
        let stream = self.for_postgres.accept(stream).await?;
        if is_direct && stream.get_ref().1.alpn_protocol().is_none() {
            return Err(io::Error::other("a direct TLS connection without ALPN"));
        }
        let encryption = negotiated(stream.get_ref().1);
        Ok((Box::new(stream), encryption))
    }
}

pub(crate) fn negotiated(connection: &ServerConnection) -> Encryption {
    let cipher = connection.negotiated_cipher_suite().and_then(|it| it.suite().as_str()).unwrap_or_default();
    Encryption {
        version: if connection.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
            "TLSv1.3"
        } else {
            "TLSv1.2"
        },
        cipher: cipher.replace("TLS13_", "TLS_"),
        key_bits: if cipher.contains("AES_128") { 128 } else { 256 },
    }
}

/// Whether a certificate is for a public key, which is given as its SubjectPublicKeyInfo.
fn has_key(certificate: &[u8], public: &[u8]) -> bool {
    certificate.windows(public.len().max(1)).any(|it| it == public)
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
