//! Finds two fields in DER that the TLS library does not hand out. It checks nothing: its input is a verified certificate or the
//! operator's key file.

const UTF8_STRING: u8 = 0x0c;
const PRINTABLE_STRING: u8 = 0x13;
const VERSION: u8 = 0xa0;
/// 2.5.4.3
const COMMON_NAME: &[u8] = &[0x55, 4, 3];

/// The common name of a certificate's subject, if it has exactly one.
pub(crate) fn common_name(certificate: &[u8]) -> Option<String> {
    // The serial number, the algorithm, the issuer and the validity come first (RFC 5280, 4.1).
    let (_, subject) = elements(first(first(certificate)?)?).filter(|it| it.0 != VERSION).nth(4)?;
    let attributes = elements(subject).flat_map(|set| elements(set.1));
    let names = attributes.filter(|it| first(it.1) == Some(COMMON_NAME)).map(|it| elements(it.1).nth(1));
    match Vec::from_iter(names)[..] {
        [Some((UTF8_STRING | PRINTABLE_STRING, name))] => String::from_utf8(name.to_vec()).ok(),
        _ => None,
    }
}

/// The algorithm and the key of a SubjectPublicKeyInfo.
pub(super) fn public_key(info: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut fields = elements(first(info)?);
    Some((fields.next()?.1, fields.next()?.1.strip_prefix(&[0])?))
}

/// The modulus and the exponent of an RSAPublicKey.
pub(super) fn rsa_components(key: &[u8]) -> Option<(&[u8], &[u8])> {
    let mut fields = elements(first(key)?);
    Some((fields.next()?.1, fields.next()?.1))
}

fn first(bytes: &[u8]) -> Option<&[u8]> {
    elements(bytes).next().map(|it| it.1)
}

/// Tags and contents.
fn elements(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (tag, length, rest) = match *bytes {
            [tag, length @ ..=0x7f, ref rest @ ..] | [tag, 0x81, length, ref rest @ ..] => {
                (tag, length.into(), rest)
            }
            [tag, 0x82, high, low, ref rest @ ..] => (tag, u16::from_be_bytes([high, low]), rest),
            _ => return None,
        };
        let contents;
        (contents, bytes) = rest.split_at_checked(length.into())?;
        Some((tag, contents))
    })
}
