//! Passwords as they are stored: SCRAM-SHA-256 verifiers (RFC 5802, RFC 7677) in PostgreSQL's text form.

use super::Randomness;
use super::bytes::{decode_base64, encode_base64};
use super::crypto::hmac_sha256;
use orrery_base::Result;
use sha2::{Digest, Sha256};

/// What a verifier begins with; `iterations:salt$stored key:server key` follows.
pub const PREFIX: &str = "SCRAM-SHA-256$";
/// As in PostgreSQL.
const ITERATIONS: u32 = 4096;

/// What is stored for the text after PASSWORD: a verifier or an MD5 hash as it is, of anything else a verifier with a new salt.
pub fn stored_password(given: &str, random: &Randomness) -> Result<String> {
    if is_verifier(given) || is_md5(given) {
        return Ok(given.to_owned());
    }
    verifier(given, &[random.draw().to_le_bytes(), random.draw().to_le_bytes()].concat())
}

fn verifier(password: &str, salt: &[u8]) -> Result<String> {
    // What SASLprep refuses counts as it is written, for clients too.
    let password = stringprep::saslprep(password).ok().filter(|it| !it.is_empty()).unwrap_or(password.into());
    // HMAC would hash a key that is longer than a block in each round.
    let key =
        if password.len() > 64 { Sha256::digest(&*password).to_vec() } else { password.as_bytes().to_vec() };
    let (mut round, mut salted) = ([salt, &1_u32.to_be_bytes()].concat(), [0; 32]);
    for _ in 0..ITERATIONS {
        round = hmac_sha256(&round, &key);
        salted.iter_mut().zip(&round).for_each(|(sum, byte)| *sum ^= byte);
    }
    let stored_key = encode_base64(&Sha256::digest(hmac_sha256(b"Client Key", &salted)));
    let server_key = encode_base64(&hmac_sha256(b"Server Key", &salted));
    Ok(format!("{PREFIX}{ITERATIONS}:{}${stored_key}:{server_key}", encode_base64(salt)))
}

fn is_verifier(text: &str) -> bool {
    let halves = text.strip_prefix(PREFIX).and_then(|rest| rest.split_once('$'));
    let parts = halves.and_then(|(first, keys)| first.split_once(':').zip(keys.split_once(':')));
    let is_key = |key| decode_base64(key).is_ok_and(|it| it.len() == 32);
    parts.is_some_and(|((iterations, salt), (stored, server))| {
        iterations.parse::<u32>().is_ok() && decode_base64(salt).is_ok() && is_key(stored) && is_key(server)
    })
}

fn is_md5(text: &str) -> bool {
    let is_digit = |it| matches!(it, b'0'..=b'9' | b'a'..=b'f');
    text.strip_prefix("md5").is_some_and(|it| it.len() == 32 && it.bytes().all(is_digit))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verifiers_are_those_that_postgresql_made() {
        let check = |password: &str, expected: &str| {
            let salt = decode_base64(expected.split([':', '$']).nth(2).unwrap()).unwrap();
            assert_eq!(verifier(password, &salt).unwrap(), expected);
            assert_eq!(stored_password(expected, &Randomness::new(1)).unwrap(), expected);
        };
        check(
            "pencil",
            "SCRAM-SHA-256$4096:AnWDHRXPI3wf3o+sjFtLoA==$pnlAAPkACnTsaH/eRfylMYtGhYWnDUEtZ6yWDT9WmXM=:pu6OXp5N0yO7+ZZZyySA6ga8xyfoZT5yyvu2HMMqgXU=",
        );
        check(
            "a\u{ad}\u{a0}\u{2168}",
            "SCRAM-SHA-256$4096:LbtRGE2IAsK777bKZN38dw==$i7NLdY+fBGBXPdHP/Ult1tV+j01NxVCfNfoVbS0hXTY=:b0cerV8JmFJCSZ18MliOtkUA5G3fLUqQtbSZXKFbKkA=",
        );
        check(
            "\u{2168}\u{7}",
            "SCRAM-SHA-256$4096:edleMDGVPTBhNflFxo9rSQ==$dffuGOaNKMRYRiTPQFKSEV0KzoGRw0zbpAH50x+ni0k=:L8vb8KPCxzELGzMR9MRMQ35+ME5oYrtqyWg9EosEJDM=",
        );
        check(
            &"0".repeat(70),
            "SCRAM-SHA-256$4096:i/VNpLjn3mKH3dNyEcpa1Q==$g6MM7m7kIjUrrcindSl/3opMXI+zNurdQYX4G3TABY8=:4oH7bLkYoUgZ+VMEmKr561+wr604fpqTxPpva8u7FOU=",
        );
    }
}
