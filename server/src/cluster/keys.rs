//! TLS between the nodes of a cluster. All derive one Ed25519 key from a secret that they share, and each side proves that it has that
//! key (raw public keys, RFC 7250): there are no certificates to issue or to expire. Who has the secret is a node.
//!
//! The file may hold several secrets, so that one can replace another without a stop. A node proves the first, and accepts all.

use crate::config::invalid;
use orrery_base::{Error, Result};
use ring::digest::{SHA256, digest};
use std::path::Path;
use std::sync::Arc;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::pki_types::{
    CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer, UnixTime,
};
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    self, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, ServerConfig,
    SignatureScheme, crypto,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// So many hexadecimal digits are 128 bits.
const SECRET_BYTES_MIN: usize = 32;
/// What stands before an Ed25519 seed in PKCS #8 (RFC 8410, section 7).
const SEED_PREFIX: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];

pub(super) struct Keys {
    pub(super) acceptor: TlsAcceptor,
    pub(super) connector: TlsConnector,
    /// The keys that it accepts.
    pub(super) public: Vec<Vec<u8>>,
    /// For other uses than TLS. It tells nothing of the key.
    pub(super) derived_secret: [u8; 32],
}

impl Keys {
    /// A line `---` separates secrets. Blanks, line ends and a byte-order mark around one do not count. Errors: F0000.
    pub(super) fn load(path: &Path) -> Result<Keys> {
        let unusable = |why: &dyn std::fmt::Display| {
            invalid(format!("could not use the cluster's key {}: {why}", path.display()))
        };
        let bytes = std::fs::read(path).map_err(|error| unusable(&error))?;
        let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
        let lines = Vec::from_iter(text.split_inclusive(|it| *it == b'\n'));
        let secrets = Vec::from_iter(
            lines.split(|it| it.trim_ascii() == b"---").map(|it| it.concat().trim_ascii().to_vec()),
        );
        if secrets.iter().any(|it| it.len() < SECRET_BYTES_MIN) {
            let error = unusable(&format!("it has fewer than {SECRET_BYTES_MIN} bytes"));
            return Err(error.with_hint("Make one with \"openssl rand -hex 32\"."));
        }
        Keys::of(&secrets).map_err(|error| Error::internal(format!("TLS cannot be set up: {error}")))
    }

    fn of(secrets: &[Vec<u8>]) -> Result<Keys, rustls::Error> {
        let provider = orrery_tls::provider();
        let (mut keys, mut public) = (Vec::new(), Vec::new());
        for secret in secrets {
            let seed = digest(&SHA256, &[b"orrery cluster key\0", &secret[..]].concat());
            let private = PrivatePkcs8KeyDer::from([&SEED_PREFIX, seed.as_ref()].concat());
            let key = provider.key_provider.load_private_key(private.into())?;
            public.push(key.public_key().ok_or(rustls::InconsistentKeys::Unknown)?.to_vec());
            keys.push(key);
        }
        let own =
            Arc::new(rustls::sign::CertifiedKey::new(vec![public[0].clone().into()], keys.swap_remove(0)));
        let same = Arc::new(SameKey {
            public: public.clone(),
            algorithms: provider.signature_verification_algorithms,
        });
        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_client_cert_verifier(same.clone())
            .with_cert_resolver(Arc::new(rustls::server::AlwaysResolvesServerRawPublicKeys::new(
                own.clone(),
            )));
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .dangerous()
            .with_custom_certificate_verifier(same)
            .with_client_cert_resolver(Arc::new(rustls::client::AlwaysResolvesClientRawPublicKeys::new(own)));
        client.resumption = rustls::client::Resumption::disabled();
        server.alpn_protocols = super::formats::PROTOCOLS.map(|(name, _)| name.to_vec()).into();
        client.alpn_protocols.clone_from(&server.alpn_protocols);
        let mut derived_secret = [0; 32];
        derived_secret.copy_from_slice(
            digest(&SHA256, &[b"orrery derived secret\0", &secrets[0][..]].concat()).as_ref(),
        );
        Ok(Keys {
            acceptor: Arc::new(server).into(),
            connector: Arc::new(client).into(),
            public,
            derived_secret,
        })
    }
}

/// Accepts the cluster's own keys, and no other.
#[derive(Debug)]
struct SameKey {
    public: Vec<Vec<u8>>,
    algorithms: crypto::WebPkiSupportedAlgorithms,
}

impl SameKey {
    fn check(&self, shown: &CertificateDer<'_>) -> Result<(), rustls::Error> {
        if self.public.iter().any(|it| it == shown.as_ref()) {
            Ok(())
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }
}

/// What both sides' verifiers have in common.
macro_rules! signed_by_the_key {
    () => {
        fn verify_tls12_signature(
            &self,
            _: &[u8],
            _: &CertificateDer<'_>,
            _: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            Err(rustls::PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            shown: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, rustls::Error> {
            self.check(shown)?;
            let public = SubjectPublicKeyInfoDer::from(shown.as_ref());
            crypto::verify_tls13_signature_with_raw_key(message, &public, signature, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            vec![SignatureScheme::ED25519]
        }

        fn requires_raw_public_keys(&self) -> bool {
            true
        }
    };
}

impl ServerCertVerifier for SameKey {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.check(shown).map(|()| ServerCertVerified::assertion())
    }

    signed_by_the_key!();
}

impl ClientCertVerifier for SameKey {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        shown: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        self.check(shown).map(|()| ClientCertVerified::assertion())
    }

    signed_by_the_key!();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_same_secret_gets_through() {
        let meet = async |one: &[u8], other: &[u8]| {
            let (near, far) = tokio::io::duplex(1 << 16);
            let (caller, called) = (Keys::of(&[one.to_vec()]).unwrap(), Keys::of(&[other.to_vec()]).unwrap());
            let name = ServerName::try_from("orrery").unwrap();
            let (calling, answering) =
                tokio::join!(caller.connector.connect(name, near), called.acceptor.accept(far));
            (calling.is_ok(), answering.is_ok())
        };
        assert_eq!(meet(b"one", b"one").await, (true, true));
        assert_eq!(meet(b"one", b"two").await, (false, false));
    }
}
