//! The server's certificate, and those of clients.

use crate::config::{Config, invalid};
use crate::platform::Stream;
use orrery_base::Result;
use orrery_engine::Encryption;
use orrery_tls::Certificate;
use std::io;
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{ProtocolVersion, RootCertStore, ServerConfig, ServerConnection, crypto};

/// The name of PostgreSQL's protocol in ALPN.
const PROTOCOL: &[u8] = b"postgresql";

pub(crate) struct Tls {
    pub(crate) for_http: TlsAcceptor,
    pub(crate) for_grpc: TlsAcceptor,
    for_postgres: TlsAcceptor,
    /// What SCRAM binds to; `None` for a signature that defines no hash.
    pub(crate) end_point: Option<Vec<u8>>,
}

/// What a handshake has established.
#[derive(Clone)]
pub(crate) struct Secured {
    pub(crate) encryption: Encryption,
    /// The common name in the client's verified certificate.
    pub(crate) client_name: Option<String>,
}

impl Tls {
    /// Reads a chain of certificates, the server's first, and its key. Errors: F0000.
    pub(crate) fn load(chain: &Path, key: &Path, config: &Config) -> Result<Tls> {
        let certificates = read_pem::<CertificateDer<'_>>(chain, "certificate")?;
        let own = Certificate::parse(&certificates[0]);
        let own = own.ok_or_else(|| unusable(chain, &"its first certificate is malformed"))?;
        let end_point = own.end_point();
        let secret = PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(key, &error))?;
        let provider = orrery_tls::provider();
        let kinds = "it is no key of RSA (2,048 bits or more), ECDSA (P-256, P-384) or Ed25519";
        let signer = provider.key_provider.load_private_key(secret).map_err(|_| unusable(key, &kinds))?;
        // The library's own comparison would parse the certificate, and knows only X.509 version 3.
        if signer.public_key().is_some_and(|public| own.public_key_info().as_deref() != Some(&*public)) {
            return Err(unusable(
                key,
                &format!("it is not the key of the first certificate in {}", chain.display()),
            ));
        }
        let resolver = Arc::new(SingleCertAndKey::from(CertifiedKey::new(certificates, signer)));
        let verifier = client_verifier(config, provider.clone())?;
        let versions = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let for_http = versions
            .map_err(|error| unusable(chain, &error))?
            .with_client_cert_verifier(verifier)
            .with_cert_resolver(resolver);
        let mut for_postgres = for_http.clone();
        for_postgres.alpn_protocols = vec![PROTOCOL.to_vec()];
        let mut for_grpc = for_http.clone();
        for_grpc.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Tls {
            for_http: Arc::new(for_http).into(),
            for_grpc: Arc::new(for_grpc).into(),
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
    ) -> io::Result<(Box<dyn Stream>, Secured)> {
        let stream = self.for_postgres.accept(stream).await?;
        if is_direct && stream.get_ref().1.alpn_protocol().is_none() {
            return Err(io::Error::other("a direct TLS connection without ALPN"));
        }
        let secured = negotiated(stream.get_ref().1);
        Ok((Box::new(stream), secured))
    }
}

/// A client may show no certificate: the rules say who needs one.
fn client_verifier(
    config: &Config,
    provider: Arc<crypto::CryptoProvider>,
) -> Result<Arc<dyn ClientCertVerifier>> {
    let Some(path) = &config.tls_client_ca else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let mut roots = RootCertStore::empty();
    for authority in read_pem::<CertificateDer<'_>>(path, "certificate")? {
        roots.add(authority).map_err(|error| unusable(path, &error))?;
    }
    let list_path = config.tls_client_crl.as_ref();
    let lists = list_path
        .map(|it| read_pem::<CertificateRevocationListDer<'_>>(it, "revocation list"))
        .transpose()?;
    let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), provider)
        .with_crls(lists.unwrap_or_default());
    verifier.allow_unauthenticated().build().map_err(|error| unusable(list_path.unwrap_or(path), &error))
}

/// At least one.
fn read_pem<T: PemObject>(path: &Path, what: &str) -> Result<Vec<T>> {
    orrery_tls::read_pem(path, what).map_err(invalid)
}

fn unusable(path: &Path, why: &dyn std::fmt::Display) -> orrery_base::Error {
    invalid(format!("could not use {}: {why}", path.display()))
}

pub(crate) fn negotiated(connection: &ServerConnection) -> Secured {
    let cipher = connection.negotiated_cipher_suite().and_then(|it| it.suite().as_str()).unwrap_or_default();
    let encryption = Encryption {
        version: if connection.protocol_version() == Some(ProtocolVersion::TLSv1_3) {
            "TLSv1.3"
        } else {
            "TLSv1.2"
        },
        cipher: cipher.replace("TLS13_", "TLS_"),
        key_bits: if cipher.contains("AES_128") { 128 } else { 256 },
    };
    let client_name =
        connection.peer_certificates().and_then(|chain| Certificate::parse(chain.first()?)?.common_name());
    Secured { encryption, client_name }
}
