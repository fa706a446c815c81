//! Which certificates a client accepts from a server.
//!
//! The TLS library verifies chains as a browser does. OpenSSL, and so libpq and curl, accept two more kinds that private servers
//! often have: a certificate that is itself listed as an authority, and one without extensions that a listed authority has signed.

use crate::rustls::client::WebPkiServerVerifier;
use crate::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use crate::rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use crate::rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use crate::rustls::server::ParsedCertificate;
use crate::rustls::{
    CertificateError, ClientConfig, ConfigBuilder, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme, SupportedProtocolVersion, client,
};
use crate::{Certificate, provider};
use std::sync::{Arc, OnceLock};

/// What a server's certificate must satisfy. The server always proves that it has the certificate's key, which channel binding needs.
#[derive(Debug)]
pub struct Trust {
    pub authorities: Authorities,
    /// If there are any, they must be current and cover the whole chain.
    pub revocation_lists: Vec<CertificateRevocationListDer<'static>>,
    pub names: NameCheck,
}

#[derive(Debug)]
pub enum Authorities {
    /// Encryption without authentication.
    Any,
    /// They are read at the first handshake.
    System,
    Listed(Vec<CertificateDer<'static>>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NameCheck {
    Off,
    AlternativeNames,
    /// The common name counts where there are no alternative names, as in libpq.
    AlternativeOrCommonName,
}

impl Trust {
    /// A client's configuration, up to its own certificate.
    pub fn builder(
        self,
        versions: &[&'static SupportedProtocolVersion],
    ) -> Result<ConfigBuilder<ClientConfig, client::WantsClientCert>, Error> {
        let verifier = Verifier { trust: self, provider: provider(), chains: OnceLock::new() };
        let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(versions)?;
        Ok(builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier)))
    }
}

#[derive(Debug)]
struct Verifier {
    trust: Trust,
    provider: Arc<CryptoProvider>,
    chains: OnceLock<Result<Arc<WebPkiServerVerifier>, Error>>,
}

impl Verifier {
    fn chains(&self) -> Result<Arc<WebPkiServerVerifier>, Error> {
        let build = || {
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(match &self.trust.authorities {
                Authorities::Listed(listed) => listed.clone(),
                Authorities::System | Authorities::Any => rustls_native_certs::load_native_certs().certs,
            });
            WebPkiServerVerifier::builder_with_provider(roots.into(), self.provider.clone())
                .with_crls(self.trust.revocation_lists.clone())
                .enforce_revocation_expiration()
                .build()
                .map_err(|error| {
                    Error::General(format!("the certificate authorities cannot be used: {error}"))
                })
        };
        self.chains.get_or_init(build).clone()
    }

    /// Whether it is of one of the two kinds that only OpenSSL accepts. Their revocation cannot be checked.
    fn is_trusted_directly(
        &self,
        der: &CertificateDer<'_>,
        certificate: &Certificate<'_>,
        now: UnixTime,
    ) -> bool {
        let Authorities::Listed(listed) = &self.trust.authorities else { return false };
        let has_signed = |authority: Certificate<'_>| {
            authority.is_valid_at(now)
                && !authority.constrains_names()
                && certificate.is_signed_by(&authority, self.provider.signature_verification_algorithms.all)
        };
        let mut authorities = listed.iter().filter_map(|authority| Certificate::parse(authority));
        self.trust.revocation_lists.is_empty()
            && (listed.iter().any(|authority| authority == der)
                || !certificate.has_extensions() && authorities.any(has_signed))
    }

    fn check_name(
        &self,
        der: &CertificateDer<'_>,
        certificate: &Certificate<'_>,
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let wants_address = matches!(name, ServerName::IpAddress(_));
        match self.trust.names {
            NameCheck::Off => Ok(()),
            NameCheck::AlternativeOrCommonName if !certificate.has_alternative_names(wants_address) => {
                let fits = certificate
                    .common_name()
                    .is_some_and(|common| covers(&common, &name.to_str(), wants_address));
                if fits { Ok(()) } else { Err(CertificateError::NotValidForName.into()) }
            }
            NameCheck::AlternativeNames | NameCheck::AlternativeOrCommonName => {
                client::verify_server_name(&ParsedCertificate::try_from(der)?, name)
            }
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        if matches!(self.trust.authorities, Authorities::Any) {
            return Ok(ServerCertVerified::assertion());
        }
        let certificate = parsed(der)?;
        if !self.is_trusted_directly(der, &certificate, now) {
            match self.chains()?.verify_server_cert(der, intermediates, name, ocsp_response, now) {
                // The library compares the name last, so the chain is good.
                Ok(_) | Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {}
                Err(error) => return Err(error),
            }
        } else if !certificate.is_valid_at(now) {
            return Err(CertificateError::Expired.into());
        }
        self.check_name(der, &certificate, name).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        // The library's function would parse the certificate, and knows only X.509 version 3.
        let key = parsed(der)?.public_key().ok_or(CertificateError::BadEncoding)?;
        let schemes = self.provider.signature_verification_algorithms.mapping.iter();
        let algorithms =
            schemes.filter(|(scheme, _)| *scheme == signed.scheme).flat_map(|(_, algorithms)| *algorithms);
        match key.verifies(algorithms.copied(), message, signed.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        der: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parsed(der)?.public_key_info().ok_or(CertificateError::BadEncoding)?;
        verify_tls13_signature_with_raw_key(
            message,
            &key.into(),
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

fn parsed<'a>(der: &'a CertificateDer<'_>) -> Result<Certificate<'a>, Error> {
    Certificate::parse(der).ok_or(CertificateError::BadEncoding.into())
}

/// Whether a common name stands for a host. `*.` stands for the first label of a name.
fn covers(common_name: &str, host: &str, is_address: bool) -> bool {
    match common_name.strip_prefix("*.").zip(host.split_once('.')) {
        Some((domain, (_, own_domain))) => !is_address && domain.eq_ignore_ascii_case(own_domain),
        None => common_name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::covers;

    #[test]
    fn a_wildcard_is_one_label_of_a_name() {
        assert!(covers("DB.example.com", "db.example.com", false));
        assert!(covers("*.example.com", "db.example.com", false));
        assert!(covers("10.0.0.1", "10.0.0.1", true));
        assert!(!covers("*.example.com", "a.db.example.com", false));
        assert!(!covers("*.example.com", "example.com", false));
        assert!(!covers("*.0.0.1", "10.0.0.1", true));
    }
}
