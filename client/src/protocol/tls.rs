//! TLS as libpq's `sslmode` asks for it.

use super::Address;
use orrerydb::{Error, Result, SqlState};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, RootCertStore, SignatureScheme, StreamOwned,
};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::rustls;

pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// The handshake happens at the first write.
pub fn wrap(socket: TcpStream, address: &Address, host: &str) -> Result<TlsStream> {
    #[expect(deprecated, reason = "the server's listeners use this provider too")]
    let provider = Arc::new(crypto::ring::default_provider());
    let default_roots = || std::env::home_dir().unwrap_or_default().join(".postgresql/root.crt");
    let roots = address
        .get("sslrootcert")
        .map(PathBuf::from)
        .or_else(|| address.ssl_mode().starts_with("verify").then(default_roots));
    let verifier = Verifier {
        roots: roots.as_deref().map(certificates).transpose()?,
        checks_name: address.ssl_mode() == "verify-full",
        algorithms: provider.signature_verification_algorithms,
    };
    let builder = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .map_err(unusable)?;
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let config = match address.get("sslcert").zip(address.get("sslkey")) {
        Some((chain, key)) => {
            let key =
                PrivateKeyDer::from_pem_file(key).map_err(|error| unusable(format!("{key}: {error}")))?;
            builder.with_client_auth_cert(certificates(chain.as_ref())?, key).map_err(unusable)?
        }
        None => builder.with_no_client_auth(),
    };
    let name = ServerName::try_from(host.to_owned()).map_err(unusable)?;
    Ok(StreamOwned::new(ClientConnection::new(Arc::new(config), name).map_err(unusable)?, socket))
}

fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_file_iter(path)
        .and_then(Iterator::collect)
        .map_err(|error| unusable(format!("{}: {error}", path.display())))
}

fn unusable(why: impl std::fmt::Display) -> Error {
    Error::new(SqlState::CONFIG_FILE_ERROR, format!("could not set up TLS: {why}"))
}

#[derive(Debug)]
struct Verifier {
    /// `None` for encryption without authentication. Then the certificate is not even parsed: many are of X.509 version 1.
    roots: Option<Vec<CertificateDer<'static>>>,
    checks_name: bool,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(roots) = &self.roots else { return Ok(ServerCertVerified::assertion()) };
        let parsed = ParsedCertificate::try_from(certificate)?;
        // The library refuses a self-signed authority as a server's own certificate, which is common with PostgreSQL.
        if !roots.iter().any(|it| it == certificate) {
            let mut store = RootCertStore::empty();
            store.add_parsable_certificates(roots.iter().cloned());
            verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &store,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        if self.checks_name {
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self.roots {
            Some(_) => crypto::verify_tls12_signature(message, certificate, signature, &self.algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        match self.roots {
            Some(_) => crypto::verify_tls13_signature(message, certificate, signature, &self.algorithms),
            None => Ok(HandshakeSignatureValid::assertion()),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
