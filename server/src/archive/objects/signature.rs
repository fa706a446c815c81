//! AWS Signature Version 4 for S3, in the `Authorization` header.

use crate::archive::time_text;
use orrery_base::time::Micros;
use ring::{digest, hmac};
use std::collections::BTreeMap;

/// By lower-case name, which is the order that a signature needs.
pub(super) type Headers = BTreeMap<&'static str, String>;

pub(super) struct Signer {
    pub key_id: String,
    pub secret: String,
    pub session_token: Option<String>,
    pub region: String,
}

impl Signer {
    /// Signs the body and all headers. `target` is the encoded path, and the query with sorted parameters.
    pub fn sign(&self, method: &str, target: &str, headers: &mut Headers, body: &[u8], time: Micros) {
        let digits = time_text(time).replace(['-', ':', ' '], "");
        let (date, body_hash) = (&digits[..8], sha256(body));
        let stamp = format!("{date}T{}Z", &digits[8..14]);
        headers.extend([("x-amz-content-sha256", body_hash.clone()), ("x-amz-date", stamp.clone())]);
        headers.extend(self.session_token.clone().map(|token| ("x-amz-security-token", token)));
        let names = Vec::from_iter(headers.keys().copied()).join(";");
        let lines = String::from_iter(headers.iter().map(|(name, value)| format!("{name}:{value}\n")));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let request = [method, path, query, &lines, &names, &body_hash].join("\n");
        let scope = format!("{date}/{}/s3/aws4_request", self.region);
        let signed = format!("AWS4-HMAC-SHA256\n{stamp}\n{scope}\n{}", sha256(request.as_bytes()));
        let mac = |key: Vec<u8>, text: &str| {
            hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), text.as_bytes()).as_ref().to_vec()
        };
        let key = scope.split('/').fold(format!("AWS4{}", self.secret).into_bytes(), mac);
        let (key_id, signature) = (&self.key_id, hex(&mac(key, &signed)));
        let value = format!(
            "AWS4-HMAC-SHA256 Credential={key_id}/{scope},SignedHeaders={names},Signature={signature}"
        );
        headers.insert("authorization", value);
    }
}

fn sha256(bytes: &[u8]) -> String {
    hex(digest::digest(&digest::SHA256, bytes).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    String::from_iter(bytes.iter().map(|it| format!("{it:02x}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_examples_of_the_s3_reference() {
        let signer = Signer {
            key_id: "example".to_owned(),
            secret: "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY".to_owned(),
            session_token: None,
            region: "us-east-1".to_owned(),
        };
        for (target, range, signature) in [
            (
                "/test.txt",
                Some("bytes=0-9"),
                "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41",
            ),
            (
                "/?max-keys=2&prefix=J",
                None,
                "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
            ),
        ] {
            let mut headers = Headers::from([("host", "examplebucket.s3.amazonaws.com".to_owned())]);
            headers.extend(range.map(|it| ("range", it.to_owned())));
            signer.sign("GET", target, &mut headers, b"", 1_369_353_600_000_000);
            assert!(headers["authorization"].ends_with(signature), "{headers:?}");
        }
    }
}
