//! The arithmetic of `pg_lsn`, and the functions of `pg_snapshot` and `txid_snapshot`.

use super::declare::{Argument, Input, Typed, functions, text_backed};
use crate::functions::arrays::text_of;
use crate::functions::kernel::Row;
use crate::functions::sets::{SetCall, SetFunction, set};
use crate::functions::{ResultType, Scalar};
use orrery_base::{Error, Governor, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::numeric::Numeric;
use orrery_types::text_backed::TextBacked;
use orrery_types::text_backed::positions::{PgLsn, Snapshot};

/// The older type has the same text.
struct TxidSnapshot(Snapshot);

impl Typed for TxidSnapshot {
    const TYPE: SqlType = SqlType::TextBacked(TextBacked::TxidSnapshot);
}

impl Input for TxidSnapshot {
    type Value<'a> = &'a Snapshot;

    fn read<'a>(
        argument: &'a mut Argument<Self>,
        row: &Row<'a>,
        governor: &Governor,
    ) -> Result<&'a Snapshot> {
        let TxidSnapshot(snapshot) =
            argument.parse(row, governor, |stored| stored.parse().map(TxidSnapshot))?;
        Ok(snapshot)
    }
}

text_backed!(PgLsn => PgLsn, Snapshot => PgSnapshot);

fn bytes(&PgLsn(position): &PgLsn) -> Numeric {
    Numeric::from_decimal128(position.into(), 0)
}

/// Errors: 0A000, 22023.
fn position(bytes: &Numeric) -> Result<PgLsn> {
    if !bytes.is_finite() {
        return Err(Error::unsupported(format!("{bytes} as pg_lsn")));
    }
    let whole = bytes.round(0).to_decimal128(0).and_then(|whole| u64::try_from(whole).ok());
    whole.map(PgLsn).ok_or_else(|| Error::new(SqlState::INVALID_PARAMETER_VALUE, "pg_lsn out of range"))
}

/// Transaction ids are `bigint` here. Errors: 22003.
fn transaction_id(id: u64) -> Result<i64> {
    i64::try_from(id).map_err(|_| Error::new(SqlState::NUMERIC_VALUE_OUT_OF_RANGE, "bigint out of range"))
}

fn in_progress(values: &[Datum], call: &SetCall<'_>) -> Result<Vec<Datum>> {
    let stored = text_of(&values[0])?;
    call.governor.check_value(stored.split(',').count().saturating_mul(size_of::<Datum>()))?;
    stored
        .parse::<Snapshot>()?
        .in_progress
        .into_iter()
        .map(|id| transaction_id(id).map(Datum::Int8))
        .collect()
}

pub(super) static ENTRIES: &[&[Scalar]] = functions! {
    governor;
    "-" (a: PgLsn, b: PgLsn) -> Numeric = bytes(a).sub(&bytes(b))?;
    "-" (a: PgLsn, count: Numeric) -> PgLsn = position(&bytes(a).sub(&count)?)?;
    "+" (a: PgLsn, count: Numeric) -> PgLsn = position(&bytes(a).add(&count)?)?;
    "+" (count: Numeric, a: PgLsn) -> PgLsn = position(&bytes(a).add(&count)?)?;
    "pg_snapshot_xmin" (snapshot: Snapshot) -> i64 = transaction_id(snapshot.xmin)?;
    "pg_snapshot_xmax" (snapshot: Snapshot) -> i64 = transaction_id(snapshot.xmax)?;
    "pg_visible_in_snapshot" (id: i64, snapshot: Snapshot) -> bool = snapshot.sees(id.cast_unsigned());
    "txid_snapshot_xmin" (snapshot: TxidSnapshot) -> i64 = transaction_id(snapshot.xmin)?;
    "txid_snapshot_xmax" (snapshot: TxidSnapshot) -> i64 = transaction_id(snapshot.xmax)?;
    "txid_visible_in_snapshot" (id: i64, snapshot: TxidSnapshot) -> bool = snapshot.sees(id.cast_unsigned());
};

pub(super) static SETS: &[SetFunction] = &[
    set("pg_snapshot_xip", &[Snapshot::TYPE], ResultType::Fixed(SqlType::Int8), true, in_progress),
    set("txid_snapshot_xip", &[TxidSnapshot::TYPE], ResultType::Fixed(SqlType::Int8), true, in_progress),
];
