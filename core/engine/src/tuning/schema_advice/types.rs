//! Columns whose type is wrong, too wide, or narrower than the key that they refer to.

use super::foreign_keys::Link;
use super::joins::Workload;
use super::reader::Extent;
use super::retype::{Change, Retyper};
use super::text_forms::Form;
use super::{Advice, VALUE_COUNT_MIN, integer, integer_bytes, words};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;

/// Digits under such a name are no number: the next value may begin with a zero.
const CODE_WORDS: [&str; 16] = [
    "zip",
    "zipcode",
    "postal",
    "postcode",
    "phone",
    "telephone",
    "mobile",
    "fax",
    "code",
    "barcode",
    "isbn",
    "ean",
    "sku",
    "pin",
    "ssn",
    "version",
];
const MONEY_WORDS: [&str; 17] = [
    "price", "amount", "cost", "balance", "total", "subtotal", "fee", "tax", "salary", "wage", "revenue",
    "payment", "paid", "fare", "usd", "eur", "gbp",
];
/// An integer under such a name grows, or is a key.
const GROWING_WORDS: [&str; 13] = [
    "id", "key", "no", "number", "seq", "serial", "version", "count", "counter", "total", "balance", "bytes",
    "cents",
];
/// The narrower types with their bytes, and the magnitude below which each is advised: a thousand times that fits, and so does its square.
const NARROW_TYPES: [(&str, u64, u64); 2] = [("smallint", 2, 32), ("integer", 4, 32_768)];
/// Narrowing pays from this many values, if it saves this share of a row.
const NARROWED_VALUE_COUNT_MIN: u64 = 1000;
const SAVED_PERCENT_MIN: u64 = 5;
/// Of a column that rises with the key, at least this share of the values are a new maximum.
const RISING_PERCENT_MIN: u64 = 5;
/// Sums of floats drift, so not all amounts have to be whole cents.
const CENTS_PERCENT_MIN: u64 = 90;

/// What is known of one column's values.
pub(super) struct Profile<'a> {
    table: &'a Table,
    pub(super) ordinal: usize,
    /// Those that are not NULL.
    value_count: u64,
    values: Values,
}

enum Values {
    Texts {
        form: Option<Form>,
        first: Option<Datum>,
        varies: bool,
    },
    Amounts {
        cents_count: u64,
    },
    Integers {
        magnitude: u64,
        rise_count: u64,
        has_fallen: bool,
    },
    /// A value has shown that the type is right.
    Fitting,
}

impl<'a> Profile<'a> {
    /// `None` if no values could speak against its type.
    pub(super) fn new(table: &'a Table, ordinal: usize) -> Option<Self> {
        let column = &table.columns[ordinal];
        let values = match column.ty {
            _ if column.domain.is_some() || column.generated.is_some() || column.identity.is_some() => {
                return None;
            }
            SqlType::Text | SqlType::Varchar(_) | SqlType::Char(_) if column.declared.collation.is_none() => {
                Values::Texts { form: None, first: None, varies: false }
            }
            SqlType::Float4 | SqlType::Float8 if is_money(&column.name) => Values::Amounts { cents_count: 0 },
            SqlType::Int4 | SqlType::Int8
                if !has_word(&column.name, &GROWING_WORDS) && !is_in_key(table, ordinal) =>
            {
                Values::Integers { magnitude: 0, rise_count: 0, has_fallen: false }
            }
            _ => return None,
        };
        Some(Profile { table, ordinal, value_count: 0, values })
    }

    pub(super) fn observe(&mut self, row: &[Datum]) {
        let value = &row[self.ordinal];
        match (&mut self.values, value) {
            (_, Datum::Null) => return,
            (Values::Texts { form, first, varies }, Datum::Text(text)) => {
                *varies |= !first.get_or_insert_with(|| value.clone()).identical(value);
                *form = Form::of(text).and_then(|own| form.unwrap_or(own).union(own));
                if form.is_none() {
                    self.values = Values::Fitting;
                }
            }
            (Values::Amounts { cents_count }, Datum::Float4(it)) => {
                *cents_count += u64::from(is_cents((*it).into(), f32::EPSILON.into()))
            }
            (Values::Amounts { cents_count }, Datum::Float8(it)) => {
                *cents_count += u64::from(is_cents(*it, f64::EPSILON))
            }
            (Values::Integers { magnitude, rise_count, has_fallen }, _) => {
                let own = integer(value).map_or(u64::MAX, i64::unsigned_abs);
                *rise_count += u64::from(own > *magnitude);
                *has_fallen |= own < *magnitude;
                *magnitude = own.max(*magnitude);
            }
            _ => {}
        }
        self.value_count += 1;
    }

    pub(super) fn advice(
        &self,
        retyper: &Retyper<'_>,
        workload: &Workload,
        extent: Extent,
    ) -> Option<Advice> {
        let (column, count) = (&self.table.columns[self.ordinal], self.value_count);
        let (change, evidence) = match self.values {
            _ if count < VALUE_COUNT_MIN => return None,
            Values::Texts { form: Some(form), varies: true, .. } => {
                // As numbers, the keys 1.1 and 1.10 would be equal.
                let may_collide = form == Form::Decimal(None) && is_in_key(self.table, self.ordinal);
                if may_collide || form.is_number() && has_word(&column.name, &CODE_WORDS) {
                    return None;
                }
                (Change::Parse(form), format!("its {count} texts in {extent} are {}", form.names().1))
            }
            Values::Amounts { cents_count } if 100 * cents_count >= CENTS_PERCENT_MIN * count => (
                Change::Exact,
                format!(
                    "{cents_count} of its {count} values in {extent} are whole cents, which {} adds inexactly",
                    column.ty
                ),
            ),
            Values::Integers { magnitude, rise_count, has_fallen: true } => {
                let (ty, bytes, limit) = NARROW_TYPES.into_iter().find(|it| magnitude < it.2)?;
                let saved = integer_bytes(column.ty)? - bytes;
                let percent = 100 * saved * extent.row_count / extent.bytes.max(1);
                let may_grow = 100 * rise_count >= RISING_PERCENT_MIN * count
                    || workload.update_count((self.table.id.0, self.ordinal)) > 0;
                if may_grow || count < NARROWED_VALUE_COUNT_MIN || percent < SAVED_PERCENT_MIN {
                    return None;
                }
                (
                    Change::Narrow(ty),
                    format!(
                        "its values in {extent} are below {limit}; {ty} saves {saved} bytes a row ({percent} %)"
                    ),
                )
            }
            _ => return None,
        };
        let advice = retyper.advice(self.table, self.ordinal, change, evidence);
        // A few bytes are not worth rebuilding what depends on the column.
        (advice.statement.is_some() || !matches!(change, Change::Narrow(_))).then_some(advice)
    }
}

/// A referring column that cannot hold every key.
pub(super) fn narrow_reference(retyper: &Retyper<'_>, link: &Link<'_>) -> Option<Advice> {
    let (own, key) = (&link.table.columns[link.column], link.target.columns[link.key].ty);
    let is_narrower = match (own.ty, key) {
        (SqlType::Varchar(Some(own)), SqlType::Varchar(Some(key))) => own < key,
        (SqlType::Varchar(Some(_)), SqlType::Varchar(None) | SqlType::Text) => true,
        _ => integer_bytes(own.ty)? < integer_bytes(key)?,
    };
    (is_narrower && own.domain.is_none() && own.generated.is_none() && own.declared.collation.is_none()).then(
        || {
            let evidence =
                format!("it is {} and refers to {}, which is {key}", own.ty, link.shown_key(retyper.catalog));
            retyper.advice(link.table, link.column, Change::Widen(key), evidence)
        },
    )
}

fn has_word(name: &str, list: &[&str]) -> bool {
    words(name).iter().any(|it| list.contains(&it.as_str()))
}

/// By the last word: `total_weight` and `tax_rate` are not.
fn is_money(name: &str) -> bool {
    words(name).last().is_some_and(|it| MONEY_WORDS.contains(&it.as_str()))
}

fn is_in_key(table: &Table, ordinal: usize) -> bool {
    let mut unique = table.indexes.iter().filter(|it| it.unique).flat_map(|it| &it.columns);
    table.primary_key.contains(&ordinal) || unique.any(|it| it.ordinal == ordinal)
}

fn is_cents(amount: f64, epsilon: f64) -> bool {
    let cents = 100.0 * amount;
    (cents - cents.round()).abs() <= 4.0 * epsilon * cents.abs()
}
