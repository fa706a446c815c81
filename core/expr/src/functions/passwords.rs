//! `crypt` and `gen_salt` of pgcrypto, for bcrypt (`bf`). Its other algorithms are too weak to make new hashes with.

use super::kernel::rows;
use super::randoms::generator;
use super::{EvalContext, Scalar, Value, scalar, volatile};
use base64::Engine as _;
use base64::alphabet::BCRYPT;
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use orrery_base::governor::Governor;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::columns::{array_of, datum_at};
use orrery_types::datum::Datum;

const BASE64: GeneralPurpose = GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));
const COSTS: std::ops::RangeInclusive<i32> = 4..=31;
const DEFAULT_COST: i32 = 6;
/// One hash cannot be cancelled: this one takes a quarter of a second, and each step beyond twice as long.
const COST_MAX: i32 = 12;
/// One round of bcrypt in the governor's units.
const ROUND_WORK: usize = 1 << 14;
/// What counts of a password and the zero after it.
const KEY_BYTES_MAX: usize = 72;

pub(super) static ENTRIES: [Scalar; 3] = [
    scalar!("crypt", [Text, Text] => Text, |context, args, count| rows(args, count, SqlType::Text, |row, builder| {
        builder.push_bytes(crypt(row.text(0)?, row.text(1)?, context.governor)?.as_bytes())
    })),
    volatile("gen_salt", &[SqlType::Text], SqlType::Text, salts),
    volatile("gen_salt", &[SqlType::Text, SqlType::Int4], SqlType::Text, salts),
];

/// `setting` is a salt, or a hash that begins with one. Errors: 22023, 0A000, 54000.
fn crypt(password: &str, setting: &str, governor: &Governor) -> Result<String> {
    let rest = setting
        .strip_prefix("$2a$")
        .ok_or_else(|| Error::unsupported("a salt that does not begin with $2a$"))?;
    let parts = || {
        let (cost, rest) = rest.split_once('$').filter(|it| it.0.len() == 2)?;
        let salt: [u8; 16] = BASE64.decode(rest.get(..22)?).ok()?.try_into().ok()?;
        Some((cost.parse().ok().filter(|cost| COSTS.contains(cost))?, salt))
    };
    let (cost, salt) =
        parts().ok_or_else(|| Error::new(SqlState::INVALID_PARAMETER_VALUE, "invalid salt"))?;
    if cost > COST_MAX {
        return Err(Error::new(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("crypt takes costs up to {COST_MAX}"),
        ));
    }
    governor.spend(ROUND_WORK << cost)?;
    let key: Vec<u8> = password.bytes().chain([0]).take(KEY_BYTES_MAX).collect();
    Ok(setting_of(cost, &salt) + &BASE64.encode(&bcrypt::bcrypt(cost as u32, salt, &key)[..23]))
}

fn salts(context: &EvalContext<'_>, args: &[Value], row_count: usize) -> Result<Value> {
    let generator = generator(context)?;
    let columns = args.iter().map(|arg| arg.clone().into_array(row_count)).collect::<Result<Vec<_>>>()?;
    let salt = |row| {
        let cost = columns.get(1).map_or(Ok(Datum::Int4(0)), |costs| datum_at(costs, SqlType::Int4, row))?;
        let (Datum::Text(kind), Datum::Int4(cost)) = (datum_at(&columns[0], SqlType::Text, row)?, cost)
        else {
            return Ok(Datum::Null);
        };
        if !kind.eq_ignore_ascii_case("bf") {
            return Err(Error::unsupported(format!("gen_salt of \"{kind}\"")).with_hint("Use 'bf'."));
        }
        let cost = if cost == 0 { DEFAULT_COST } else { cost };
        if !COSTS.contains(&cost) {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                "gen_salt: Incorrect number of rounds",
            ));
        }
        let salt = [generator.draw(), generator.draw()].map(u64::to_be_bytes);
        Ok(Datum::Text(setting_of(cost, salt.as_flattened()).into()))
    };
    array_of(&(0..row_count).map(salt).collect::<Result<Vec<_>>>()?, SqlType::Text).map(Value::Array)
}

fn setting_of(cost: i32, salt: &[u8]) -> String {
    format!("$2a${cost:02}${}", BASE64.encode(salt))
}
