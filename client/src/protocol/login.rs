//! Answers a server's request for a password: SCRAM-SHA-256 (RFC 7677) without channel binding, MD5, or clear text.

use super::{Address, Client, Reader, malformed};
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use orrerydb::{Error, Result, SqlState};
use ring::{digest, hmac, pbkdf2};

const OK: u32 = 0;
const CLEAR_TEXT: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

pub fn authenticate(client: &mut Client, address: &Address) -> Result<()> {
    let password = || {
        address.get("password").ok_or_else(|| {
            Error::new(SqlState::INVALID_PASSWORD, format!("the {} asks for a password", address.side))
                .with_hint("Set PGPASSWORD, or put it into the URL.")
        })
    };
    match request(client)? {
        (OK, _) => return Ok(()),
        (CLEAR_TEXT, _) => client.send(b'p', &[password()?.as_bytes(), b"\0"]),
        (MD5, salt) => {
            let stored = format!("{:x}", Md5::digest([password()?, address.user()].concat()));
            let answer = format!("md5{:x}\0", Md5::digest([stored.as_bytes(), &salt].concat()));
            client.send(b'p', &[answer.as_bytes()]);
        }
        (SASL, _) => scram(client, password()?)?,
        _ => return Err(Error::unsupported(format!("the {}'s authentication method", address.side))),
    }
    expect(client, OK).map(drop)
}

/// 96 random bits, in hexadecimal.
pub fn random_token() -> Result<String> {
    let random = ring::rand::generate::<[u8; 12]>(&ring::rand::SystemRandom::new());
    let bytes =
        random.map_err(|_| Error::new(SqlState::SYSTEM_ERROR, "the system has no randomness"))?.expose();
    Ok(bytes.map(|it| format!("{it:02x}")).concat())
}

fn scram(client: &mut Client, password: &str) -> Result<()> {
    let own_nonce = random_token()? + &random_token()?;
    let first = format!("n=,r={own_nonce}");
    client
        .send(b'p', &[b"SCRAM-SHA-256\0", &(first.len() as u32 + 3).to_be_bytes(), b"n,,", first.as_bytes()]);
    let challenge = expect(client, SASL_CONTINUE)?;
    let field = |name| challenge.split(',').find_map(|it| it.strip_prefix(name));
    let nonce = field("r=").filter(|it| it.starts_with(&own_nonce)).ok_or_else(malformed)?;
    let salt = field("s=").and_then(|it| BASE64_STANDARD.decode(it).ok()).ok_or_else(malformed)?;
    let rounds = field("i=").and_then(|it| it.parse().ok()).ok_or_else(malformed)?;

    let (password, mut salted) = (stringprep::saslprep(password).unwrap_or(password.into()), [0; 32]);
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, rounds, &salt, password.as_bytes(), &mut salted);
    let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
    let [client_key, server_key] = [b"Client Key", b"Server Key"].map(|it| hmac::sign(&key(&salted), it));
    let last = format!("c=biws,r={nonce}");
    let transcript = format!("{first},{challenge},{last}");
    let signature = hmac::sign(
        &key(digest::digest(&digest::SHA256, client_key.as_ref()).as_ref()),
        transcript.as_bytes(),
    );
    let proof = Vec::from_iter(client_key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b));
    client.send(b'p', &[format!("{last},p={}", BASE64_STANDARD.encode(proof)).as_bytes()]);

    let answer = expect(client, SASL_FINAL)?;
    let proof =
        answer.strip_prefix("v=").and_then(|it| BASE64_STANDARD.decode(it).ok()).ok_or_else(malformed)?;
    hmac::verify(&key(server_key.as_ref()), transcript.as_bytes(), &proof).map_err(|_| {
        Error::new(
            SqlState::INVALID_AUTHORIZATION_SPECIFICATION,
            "the server could not prove that it knows the password",
        )
    })
}

fn request(client: &mut Client) -> Result<(u32, Vec<u8>)> {
    let (b'R', body) = client.receive()? else { return Err(malformed()) };
    let mut reader = Reader(&body);
    Ok((reader.u32()?, reader.0.to_vec()))
}

fn expect(client: &mut Client, code: u32) -> Result<String> {
    Some(request(client)?)
        .filter(|it| it.0 == code)
        .and_then(|it| String::from_utf8(it.1).ok())
        .ok_or_else(malformed)
}
