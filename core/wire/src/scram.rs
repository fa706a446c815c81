//! The server's side of SCRAM-SHA-256 (RFC 5802, RFC 7677), with channel binding by the server's certificate
//! (RFC 5929).
//!
//! A role that does not exist, or has no password, goes through the same exchange as one with a wrong
//! password.

use crate::channel::{Channel, Transport};
use crate::frontend::SMALL_BYTES_MAX;
use crate::output::Authentication;
use crate::violation;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD as BASE64;
use orrery_base::{Error, Result, SqlState};
use orrery_sql::binary::Reader;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

const PLAIN: &str = "SCRAM-SHA-256";
const BOUND: &str = "SCRAM-SHA-256-PLUS";
/// The iteration count of real verifiers, used for the mock exchange.
const ITERATION_COUNT: u32 = 4096;
const SALT_BYTES: usize = 16;

/// What the server brings to the exchange.
pub struct Challenge<'a> {
    pub user: &'a str,
    /// See `Credentials::verifier`.
    pub verifier: Option<&'a str>,
    /// Random, and never used before.
    pub nonce: [u8; 18],
    /// A secret of the server's, from which users without a verifier get a salt that stays the same.
    pub decoy_key: &'a [u8],
    /// Under TLS: the hash of the server's certificate.
    pub end_point: Option<&'a [u8]>,
}

/// Has the client prove that it knows the password. Errors: 28P01; 08P01, 08006.
pub async fn authenticate(channel: &mut Channel<impl Transport>, challenge: &Challenge<'_>) -> Result<()> {
    prove(channel, challenge).await.map(|proof| proof.confirm(channel))
}

/// A right proof. The client does not know yet that it was right.
pub struct Proof(String);

impl Proof {
    pub fn confirm(self, channel: &mut Channel<impl Transport>) {
        channel.output.authentication(Authentication::SaslFinal, self.0.as_bytes());
    }
}

/// [`authenticate`] without its last message, so that a server can delay or withhold the verdict.
pub async fn prove(channel: &mut Channel<impl Transport>, challenge: &Challenge<'_>) -> Result<Proof> {
    let offer =
        if challenge.end_point.is_some() { format!("{BOUND}\0{PLAIN}\0\0") } else { format!("{PLAIN}\0\0") };
    channel.output.authentication(Authentication::Sasl, offer.as_bytes());
    let (mut body, bytes_max) = (Vec::new(), |tag| (tag == b'p').then_some(SMALL_BYTES_MAX));
    channel.message(&mut body, bytes_max).await?;
    let mut reader = Reader(&body);
    let (mechanism, first) = (text(reader.string()?)?, text(reader.field()?.unwrap_or_default())?);
    let exchange = Exchange::begin(challenge, &BASE64.encode(challenge.nonce), mechanism, first)
        .ok_or_else(malformed)?;
    channel.output.authentication(Authentication::SaslContinue, exchange.server_first.as_bytes());
    channel.message(&mut body, bytes_max).await?;
    let signature = exchange.finish(text(&body)?).ok_or_else(|| {
        let message = format!("password authentication failed for user \"{}\"", challenge.user);
        Error::new(SqlState::INVALID_PASSWORD, message)
    })?;
    Ok(Proof(signature))
}

/// The parts of a stored password.
pub struct Verifier {
    pub iteration_count: u32,
    /// In base 64.
    pub salt: String,
    pub stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

impl Verifier {
    pub fn parse(text: &str) -> Option<Verifier> {
        let [PLAIN, count, salt, stored, server] = text.split(['$', ':']).collect::<Vec<_>>()[..] else {
            return None;
        };
        let (stored_key, server_key) = (BASE64.decode(stored).ok()?, BASE64.decode(server).ok()?);
        Some(Verifier { iteration_count: count.parse().ok()?, salt: salt.to_owned(), stored_key, server_key })
    }

    /// No hash equals its empty key.
    fn decoy(challenge: &Challenge<'_>) -> Verifier {
        let salt = BASE64.encode(&hmac(challenge.decoy_key, challenge.user)[..SALT_BYTES]);
        Verifier { iteration_count: ITERATION_COUNT, salt, stored_key: Vec::new(), server_key: Vec::new() }
    }
}

struct Exchange {
    verifier: Verifier,
    client_first: String,
    server_first: String,
    /// What the client's last message must say before its proof: the channel, and both nonces.
    client_final: String,
}

impl Exchange {
    fn begin(challenge: &Challenge<'_>, own_nonce: &str, mechanism: &str, first: &str) -> Option<Exchange> {
        let (flag, bare) = first.split_once(",,")?;
        let bound_to = match (mechanism, flag, challenge.end_point) {
            (BOUND, "p=tls-server-end-point", Some(end_point)) => end_point,
            // "y" means that the client saw no offer of channel binding. If the server made one, an attacker
            // removed it.
            (PLAIN, "n", _) | (PLAIN, "y", None) => &[],
            _ => return None,
        };
        let nonce = bare.strip_prefix("n=")?.split(',').nth(1)?.strip_prefix("r=")?;
        let verifier =
            challenge.verifier.and_then(Verifier::parse).unwrap_or_else(|| Verifier::decoy(challenge));
        let binding = BASE64.encode([flag.as_bytes(), b",,", bound_to].concat());
        Some(Exchange {
            client_first: bare.to_owned(),
            server_first: format!("r={nonce}{own_nonce},s={},i={}", verifier.salt, verifier.iteration_count),
            client_final: format!("c={binding},r={nonce}{own_nonce}"),
            verifier,
        })
    }

    /// The server's last message, if the proof is right.
    fn finish(&self, last: &str) -> Option<String> {
        let proof = last.strip_prefix(&self.client_final)?.strip_prefix(",p=")?;
        let proof: [u8; 32] = BASE64.decode(proof).ok()?.try_into().ok()?;
        let signed = format!("{},{},{}", self.client_first, self.server_first, self.client_final);
        let signature = hmac(&self.verifier.stored_key, &signed);
        let client_key: [u8; 32] = std::array::from_fn(|at| proof[at] ^ signature[at]);
        let is_right = bool::from(Sha256::digest(client_key)[..].ct_eq(&self.verifier.stored_key));
        is_right.then(|| format!("v={}", BASE64.encode(hmac(&self.verifier.server_key, &signed))))
    }
}

fn hmac(key: &[u8], text: &str) -> Vec<u8> {
    orrery_expr::functions::hmac_sha256(text.as_bytes(), key)
}

fn text(bytes: &[u8]) -> Result<&str> {
    std::str::from_utf8(bytes).map_err(|_| malformed())
}

fn malformed() -> Error {
    violation("malformed SCRAM message")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The exchange of RFC 7677, section 3.
    const VERIFIER: &str = "SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=";
    const FIRST: &str = "n,,n=user,r=rOprNGfwEbeRWgbNEkqO";
    const NONCE: &str = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const LAST: &str = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    const KNOWN: Challenge<'_> = Challenge {
        user: "user",
        verifier: Some(VERIFIER),
        nonce: [0; 18],
        decoy_key: b"key",
        end_point: None,
    };

    #[test]
    fn only_the_right_proof_of_this_exchange_passes() {
        let finish =
            |challenge, nonce, last| Exchange::begin(challenge, nonce, PLAIN, FIRST).unwrap().finish(last);
        assert_eq!(finish(&KNOWN, NONCE, LAST).unwrap(), "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        let (wrong, unknown) = (LAST.replace("dHzb", "eHzb"), Challenge { verifier: None, ..KNOWN });
        assert_eq!(finish(&KNOWN, NONCE, &wrong), None);
        assert_eq!(finish(&KNOWN, "another", LAST), None, "played again");
        assert_eq!(finish(&unknown, NONCE, LAST), None);
    }

    #[test]
    fn an_offer_of_binding_cannot_be_taken_out() {
        let under_tls = Challenge { end_point: Some(b"hash"), ..KNOWN };
        assert!(Exchange::begin(&under_tls, NONCE, PLAIN, "y,,n=,r=a").is_none());
        assert!(Exchange::begin(&KNOWN, NONCE, PLAIN, "y,,n=,r=a").is_some());
        assert!(Exchange::begin(&KNOWN, NONCE, BOUND, "p=tls-server-end-point,,n=,r=a").is_none());
    }
}
