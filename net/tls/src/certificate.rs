//! The fields of X.509 certificates and of public keys that the TLS library does not hand out. Parsing verifies nothing.

use crate::rustls::pki_types::{SignatureVerificationAlgorithm, UnixTime};
use ring::digest::{Algorithm, SHA256, SHA384, SHA512, digest};
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::asn1::{AnyRef, UintRef};
use x509_cert::der::oid::db::{rfc4519, rfc5280, rfc5912};
use x509_cert::der::{Decode, Encode, Tag, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::spki::{AlgorithmIdentifierOwned, SubjectPublicKeyInfoOwned};

/// A certificate of any version of X.509.
pub struct Certificate<'a> {
    der: &'a [u8],
    fields: CertificateInner<Raw>,
}

/// A SubjectPublicKeyInfo.
pub struct PublicKey {
    /// The contents of its AlgorithmIdentifier, in the form of `rustls::pki_types::alg_id`.
    pub algorithm: Vec<u8>,
    pub key: Vec<u8>,
}

impl<'a> Certificate<'a> {
    pub fn parse(der: &'a [u8]) -> Option<Certificate<'a>> {
        Some(Certificate { der, fields: CertificateInner::from_der(der).ok()? })
    }

    /// The common name of its subject, if that has exactly one.
    pub fn common_name(&self) -> Option<String> {
        let subject = self.fields.tbs_certificate().subject();
        let mut names = subject.iter().filter(|attribute| attribute.oid == rfc4519::COMMON_NAME);
        let name = &names.next().filter(|_| names.next().is_none())?.value;
        let is_text = matches!(name.tag(), Tag::Utf8String | Tag::PrintableString);
        String::from_utf8(name.value().to_vec()).ok().filter(|_| is_text)
    }

    /// Its SubjectPublicKeyInfo, in DER.
    pub fn public_key_info(&self) -> Option<Vec<u8>> {
        self.fields.tbs_certificate().subject_public_key_info().to_der().ok()
    }

    /// Its hash for channel binding, by the function that its signature uses (RFC 5929, 4.1). Ed25519 defines none.
    pub fn end_point(&self) -> Option<Vec<u8>> {
        Some(digest(hash_of(self.fields.signature_algorithm())?, self.der).as_ref().to_vec())
    }

    pub(crate) fn public_key(&self) -> Option<PublicKey> {
        PublicKey::of(self.fields.tbs_certificate().subject_public_key_info())
    }

    pub(crate) fn is_valid_at(&self, time: UnixTime) -> bool {
        let validity = self.fields.tbs_certificate().validity();
        let [first, last] =
            [validity.not_before, validity.not_after].map(|end| end.to_unix_duration().as_secs());
        (first..=last).contains(&time.as_secs())
    }

    pub(crate) fn has_extensions(&self) -> bool {
        self.fields.tbs_certificate().extensions().is_some_and(|extensions| !extensions.is_empty())
    }

    /// Whether it has alternative names of the kind that is asked for, which then replace its common name.
    pub(crate) fn has_alternative_names(&self, wants_address: bool) -> bool {
        let is_of_kind = |name: &GeneralName| match name {
            GeneralName::IpAddress(_) => wants_address,
            GeneralName::DnsName(_) => !wants_address,
            _ => false,
        };
        match self.fields.tbs_certificate().get_extension::<SubjectAltName>() {
            Ok(found) => found.is_some_and(|(_, SubjectAltName(names))| names.iter().any(is_of_kind)),
            Err(_) => true,
        }
    }

    /// Whether it limits the names that it may sign.
    pub(crate) fn constrains_names(&self) -> bool {
        let mut extensions = self.fields.tbs_certificate().extensions().into_iter().flatten();
        extensions.any(|extension| extension.extn_id == rfc5280::ID_CE_NAME_CONSTRAINTS)
    }

    pub(crate) fn is_signed_by(
        &self,
        issuer: &Certificate<'_>,
        algorithms: &[&dyn SignatureVerificationAlgorithm],
    ) -> bool {
        let own = self.fields.tbs_certificate();
        let verify = || {
            let kind = contents_of(self.fields.signature_algorithm())?;
            let fitting =
                algorithms.iter().copied().filter(|algorithm| *algorithm.signature_alg_id() == kind[..]);
            Some(issuer.public_key()?.verifies(
                fitting,
                &own.to_der().ok()?,
                self.fields.signature().as_bytes()?,
            ))
        };
        own.issuer() == issuer.fields.tbs_certificate().subject() && verify() == Some(true)
    }
}

impl PublicKey {
    pub fn parse(der: &[u8]) -> Option<PublicKey> {
        PublicKey::of(&SubjectPublicKeyInfoOwned::from_der(der).ok()?)
    }

    /// The modulus and the exponent, if it is an RSAPublicKey (RFC 8017, A.1.1).
    pub fn rsa_components(&self) -> Option<(&[u8], &[u8])> {
        match Vec::<UintRef<'_>>::from_der(&self.key).ok()?[..] {
            [modulus, exponent] => Some((modulus.as_bytes(), exponent.as_bytes())),
            _ => None,
        }
    }

    /// Whether one of the algorithms is for this kind of key, and accepts the signature.
    pub(crate) fn verifies<'a>(
        &self,
        algorithms: impl Iterator<Item = &'a dyn SignatureVerificationAlgorithm>,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let mut fitting = algorithms.filter(|algorithm| *algorithm.public_key_alg_id() == self.algorithm[..]);
        fitting.any(|algorithm| algorithm.verify_signature(&self.key, message, signature).is_ok())
    }

    fn of(info: &SubjectPublicKeyInfoOwned) -> Option<PublicKey> {
        Some(PublicKey {
            algorithm: contents_of(&info.algorithm)?,
            key: info.subject_public_key.as_bytes()?.to_vec(),
        })
    }
}

fn contents_of(algorithm: &AlgorithmIdentifierOwned) -> Option<Vec<u8>> {
    Some(AnyRef::from_der(&algorithm.to_der().ok()?).ok()?.value().to_vec())
}

fn hash_of(signature: &AlgorithmIdentifierOwned) -> Option<&'static Algorithm> {
    let mut kind = signature.oid;
    if kind == rfc5912::ID_RSASSA_PSS {
        // The hash is the first of its parameters, and SHA-1 where that is left out (RFC 4055, 3.1).
        let parameters = signature.parameters.as_ref()?.decode_as::<Vec<AnyRef<'_>>>().ok()?;
        kind = match parameters.first().filter(|first| first.tag().number().value() == 0) {
            Some(hash) => AlgorithmIdentifierOwned::from_der(hash.value()).ok()?.oid,
            None => rfc5912::ID_SHA_256,
        };
    }
    match kind {
        // SHA-256 stands in for MD5 and SHA-1.
        rfc5912::MD_5_WITH_RSA_ENCRYPTION
        | rfc5912::SHA_1_WITH_RSA_ENCRYPTION
        | rfc5912::SHA_256_WITH_RSA_ENCRYPTION
        | rfc5912::ECDSA_WITH_SHA_256
        | rfc5912::ID_SHA_256 => Some(&SHA256),
        rfc5912::SHA_384_WITH_RSA_ENCRYPTION | rfc5912::ECDSA_WITH_SHA_384 | rfc5912::ID_SHA_384 => {
            Some(&SHA384)
        }
        rfc5912::SHA_512_WITH_RSA_ENCRYPTION | rfc5912::ECDSA_WITH_SHA_512 | rfc5912::ID_SHA_512 => {
            Some(&SHA512)
        }
        _ => None,
    }
}
