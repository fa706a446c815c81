//! An issuer's keys, from a JWK set (RFC 7517), PEM or a shared secret. The kind of a key decides which algorithms it verifies, so a
//! public key is never taken for an HMAC secret.

use super::{BASE64, Jwt};
use base64::Engine as _;
use orrery_tls::PublicKey;
use ring::hmac;
use ring::signature::{self, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde_json::Value;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{SubjectPublicKeyInfoDer, alg_id};

/// RFC 7518, section 3.2.
const SECRET_BYTES_MIN: usize = 32;

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Algorithm {
    Hs256,
    Hs384,
    Hs512,
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    #[serde(rename = "EdDSA", alias = "Ed25519")]
    EdDsa,
}

pub(super) struct Key {
    id: Option<String>,
    /// The only one that it may be used with.
    algorithm: Option<Algorithm>,
    material: Material,
}

enum Material {
    Secret(Vec<u8>),
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    /// A point, whose curve has one algorithm.
    Point(Algorithm, &'static dyn VerificationAlgorithm, Vec<u8>),
}

impl Key {
    /// One secret a line.
    pub(super) fn secrets(bytes: &[u8]) -> Result<Vec<Key>, String> {
        let text = std::str::from_utf8(bytes).map_err(|_| "a secret must be text")?;
        let lines = text.trim_start_matches('\u{feff}').lines().filter(|it| !it.is_empty());
        let key = |line: &str| match line.len() < SECRET_BYTES_MIN
            || line.starts_with("-----")
            || line.starts_with("{\"")
        {
            true => Err(format!("a secret has at least {SECRET_BYTES_MIN} bytes, and is no public key")),
            false => Ok(Key { id: None, algorithm: None, material: Material::Secret(line.into()) }),
        };
        lines.map(key).collect()
    }

    /// Keys of other kinds, or for encryption, are left out.
    pub(super) fn public(bytes: &[u8]) -> Result<Vec<Key>, String> {
        let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
        if let Some(all) = serde_json::from_slice::<Value>(bytes).unwrap_or_default()["keys"].as_array() {
            return Ok(all.iter().filter_map(Key::of_jwk).collect());
        }
        let all = Vec::from_iter(SubjectPublicKeyInfoDer::pem_slice_iter(bytes).map_while(Result::ok));
        match all.is_empty() {
            true => Err("it is no JWK set, and has no PUBLIC KEY in PEM".to_owned()),
            false => Ok(all.iter().filter_map(|it| Key::of_der(it)).collect()),
        }
    }

    pub(super) fn has_signed(&self, Jwt { header, signed, signature, .. }: &Jwt<'_>) -> bool {
        let has_other_id = self.id.is_some() && header.kid.is_some() && self.id != header.kid;
        if has_other_id || self.algorithm.is_some_and(|it| it != header.alg) {
            return false;
        }
        let signed = signed.as_bytes();
        let mac = |hash, secret| hmac::verify(&hmac::Key::new(hash, secret), signed, signature);
        let rsa = |padding, key: &RsaPublicKeyComponents<Vec<u8>>| key.verify(padding, signed, signature);
        let verified = match (&self.material, header.alg) {
            (Material::Secret(it), Algorithm::Hs256) => mac(hmac::HMAC_SHA256, it),
            (Material::Secret(it), Algorithm::Hs384) => mac(hmac::HMAC_SHA384, it),
            (Material::Secret(it), Algorithm::Hs512) => mac(hmac::HMAC_SHA512, it),
            (Material::Rsa(it), Algorithm::Rs256) => rsa(&signature::RSA_PKCS1_2048_8192_SHA256, it),
            (Material::Rsa(it), Algorithm::Rs384) => rsa(&signature::RSA_PKCS1_2048_8192_SHA384, it),
            (Material::Rsa(it), Algorithm::Rs512) => rsa(&signature::RSA_PKCS1_2048_8192_SHA512, it),
            (Material::Rsa(it), Algorithm::Ps256) => rsa(&signature::RSA_PSS_2048_8192_SHA256, it),
            (Material::Rsa(it), Algorithm::Ps384) => rsa(&signature::RSA_PSS_2048_8192_SHA384, it),
            (Material::Rsa(it), Algorithm::Ps512) => rsa(&signature::RSA_PSS_2048_8192_SHA512, it),
            (Material::Point(own, curve, point), asked) if *own == asked => {
                UnparsedPublicKey::new(*curve, point).verify(signed, signature)
            }
            _ => return false,
        };
        verified.is_ok()
    }

    fn of_jwk(jwk: &Value) -> Option<Key> {
        let bytes = |name| BASE64.decode(jwk[name].as_str()?.trim_end_matches('=')).ok();
        let material = match jwk["kty"].as_str()? {
            _ if jwk.get("use").is_some_and(|it| it != "sig") => return None,
            "RSA" => Material::rsa((&bytes("n")?, &bytes("e")?)),
            "EC" => Material::point(jwk["crv"].as_str()?, &[vec![4], bytes("x")?, bytes("y")?].concat())?,
            "OKP" => Material::point(jwk["crv"].as_str()?, &bytes("x")?)?,
            _ => return None,
        };
        let algorithm = Deserialize::deserialize(&jwk["alg"]).ok()?;
        Some(Key { id: jwk["kid"].as_str().map(str::to_owned), algorithm, material })
    }

    fn of_der(info: &[u8]) -> Option<Key> {
        let public = PublicKey::parse(info)?;
        let kind = &public.algorithm[..];
        let curves =
            [(alg_id::ECDSA_P256, "P-256"), (alg_id::ECDSA_P384, "P-384"), (alg_id::ED25519, "Ed25519")];
        let material = match kind == alg_id::RSA_ENCRYPTION.as_ref() {
            true => Material::rsa(public.rsa_components()?),
            false => Material::point(curves.iter().find(|it| it.0.as_ref() == kind)?.1, &public.key)?,
        };
        Some(Key { id: None, algorithm: None, material })
    }
}

impl Material {
    fn rsa((modulus, exponent): (&[u8], &[u8])) -> Material {
        let [n, e] = [modulus, exponent].map(|it| it.strip_prefix(&[0]).unwrap_or(it).to_vec());
        Material::Rsa(RsaPublicKeyComponents { n, e })
    }

    fn point(curve: &str, point: &[u8]) -> Option<Material> {
        Some(match curve {
            "P-256" => Material::Point(Algorithm::Es256, &signature::ECDSA_P256_SHA256_FIXED, point.into()),
            "P-384" => Material::Point(Algorithm::Es384, &signature::ECDSA_P384_SHA384_FIXED, point.into()),
            "Ed25519" => Material::Point(Algorithm::EdDsa, &signature::ED25519, point.into()),
            _ => return None,
        })
    }
}
