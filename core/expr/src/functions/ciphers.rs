//! pgcrypto's `encrypt`, `decrypt` and `pgp_sym_…` over columns. The ciphers and formats are those of [`orrery_crypto`].

use super::kernel::{Row, rows};
use super::randoms::generator;
use super::{EvalContext, Scalar, Value, scalar, volatile};
use orrery_base::{Error, Result, SqlState};
use orrery_crypto::failure;
use orrery_crypto::pgp::{self, Content, Occasion, Options};
use orrery_crypto::raw::Scheme;
use orrery_types::SqlType;
use orrery_types::SqlType::{Bytea, Text};

pub(super) static ENTRIES: &[Scalar] = &[
    scalar!("encrypt", [Bytea, Bytea, Text] => Bytea, |_, args, count| raw(args, count, Scheme::encrypt)),
    scalar!("decrypt", [Bytea, Bytea, Text] => Bytea, |_, args, count| raw(args, count, Scheme::decrypt)),
    scalar!("encrypt_iv", [Bytea, Bytea, Bytea, Text] => Bytea, |_, args, count| raw(args, count, Scheme::encrypt)),
    scalar!("decrypt_iv", [Bytea, Bytea, Bytea, Text] => Bytea, |_, args, count| raw(args, count, Scheme::decrypt)),
    volatile("pgp_sym_encrypt", &[Text, Text], Bytea, encrypt::<true>),
    volatile("pgp_sym_encrypt", &[Text, Text, Text], Bytea, encrypt::<true>),
    volatile("pgp_sym_encrypt_bytea", &[Bytea, Text], Bytea, encrypt::<false>),
    volatile("pgp_sym_encrypt_bytea", &[Bytea, Text, Text], Bytea, encrypt::<false>),
    scalar!("pgp_sym_decrypt", [Bytea, Text] => Text, decrypt_text),
    scalar!("pgp_sym_decrypt", [Bytea, Text, Text] => Text, decrypt_text),
    scalar!("pgp_sym_decrypt_bytea", [Bytea, Text] => Bytea, decrypt_bytes),
    scalar!("pgp_sym_decrypt_bytea", [Bytea, Text, Text] => Bytea, decrypt_bytes),
];

/// Of data, a key and an initial vector.
type CipherFn = fn(&Scheme, &[u8], &[u8], &[u8]) -> Result<Vec<u8>>;

fn raw(args: &[Value], row_count: usize, cipher: CipherFn) -> Result<Value> {
    rows(args, row_count, SqlType::Bytea, |row, builder| {
        let iv = if args.len() > 3 { row.bytes(2)? } else { &[] };
        let scheme = Scheme::named(row.text(args.len() - 1)?)?;
        builder.push_bytes(&cipher(&scheme, row.bytes(0)?, row.bytes(1)?, iv)?)
    })
}

fn encrypt<const IS_TEXT: bool>(
    context: &EvalContext<'_>,
    args: &[Value],
    row_count: usize,
) -> Result<Value> {
    let generator = generator(context)?;
    // Each row has a salt of its own, though all arguments be constants.
    let mut args = args.to_vec();
    args[1] = Value::Array(args[1].clone().into_array(row_count)?);
    rows(&args, row_count, SqlType::Bytea, |row, builder| {
        let mut occasion =
            Occasion { random: [0; 64], seconds: (context.statement_start / 1_000_000) as u32 };
        generator.fill(&mut occasion.random);
        let (data, content) =
            if IS_TEXT { (row.text(0)?.as_bytes(), Content::Text) } else { (row.bytes(0)?, Content::Bytes) };
        builder.push_bytes(&pgp::encrypt(data, content, password(row)?, &options(row)?, &occasion))
    })
}

/// Errors: 39000, 22021.
fn decrypt_text(_: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    rows(args, row_count, SqlType::Text, |row, builder| {
        let data = pgp::decrypt(row.bytes(0)?, Content::Text, password(row)?, &options(row)?)?;
        if data.contains(&0) || std::str::from_utf8(&data).is_err() {
            let message = "invalid byte sequence for encoding \"UTF8\"";
            return Err(Error::new(SqlState::CHARACTER_NOT_IN_REPERTOIRE, message));
        }
        builder.push_bytes(&data)
    })
}

fn decrypt_bytes(_: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    rows(args, row_count, SqlType::Bytea, |row, builder| {
        builder.push_bytes(&pgp::decrypt(row.bytes(0)?, Content::Bytes, password(row)?, &options(row)?)?)
    })
}

/// Errors: 39000 for an empty one.
fn password<'a>(row: &Row<'a>) -> Result<&'a [u8]> {
    Some(row.text(1)?.as_bytes()).filter(|it| !it.is_empty()).ok_or_else(|| failure("the password is empty"))
}

fn options(row: &Row<'_>) -> Result<Options> {
    Options::parse(if row.arg_count() > 2 { row.text(2)? } else { "" })
}
