//! `any_value`: the first value that is not NULL.

use super::State;
use super::extremes::datum;
use crate::eval::sizes::datum_bytes;
use crate::functions::kernel::Arg;
use orrery_base::Result;
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use orrery_types::record::RecordValue;
use orrery_types::value_bytes::{read_datum, write_datum};

#[derive(Clone, Default)]
pub(super) struct AnyValue {
    value: Option<Datum>,
    /// It is kept because it is asked for with every row.
    byte_count: usize,
}

impl AnyValue {
    fn of(value: Datum) -> AnyValue {
        AnyValue { byte_count: datum_bytes(&value), value: (!value.is_null()).then_some(value) }
    }
}

impl State for AnyValue {
    type Config = SqlType;

    fn add(&mut self, ty: &SqlType, args: &[Arg<'_>], row: usize) -> Result<()> {
        if self.value.is_none() {
            *self = AnyValue::of(match (&args[0], ty) {
                (Arg::Bytes(records, _), SqlType::Record(_)) => {
                    Datum::Record(RecordValue::decode(records.value(row))?.into())
                }
                (arg, _) => datum(arg, row, *ty)?,
            });
        }
        Ok(())
    }

    fn write(&self, into: &mut Vec<u8>) {
        write_datum(into, self.value.as_ref().unwrap_or(&Datum::Null));
    }

    fn merge(&mut self, ty: &SqlType, bytes: &mut &[u8]) -> Option<Result<()>> {
        if self.value.is_none() {
            *self = AnyValue::of(read_datum(bytes, *ty)?);
        }
        Some(Ok(()))
    }

    fn finish(&self, _: &SqlType) -> Result<Datum> {
        Ok(self.value.clone().unwrap_or(Datum::Null))
    }

    fn extra_bytes(&self) -> usize {
        self.byte_count
    }
}
