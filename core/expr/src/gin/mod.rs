//! GIN's operator classes: the terms of a value, and the terms that an operator looks for. Terms are stored, so they must never change.

mod json;
mod text;

use crate::functions::EvalContext;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::{Index, Table};
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::text_backed::TextBacked;

/// The term of an array without elements.
const EMPTY: &[u8] = &[];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorClass {
    Array,
    Jsonb,
    JsonbPath,
    Tsvector,
    Trigram,
    Hstore,
    /// `btree_gin`: the value is its only term.
    Scalar(SqlType),
}

/// A set of rows, by the terms that they have.
#[derive(Clone, Debug, PartialEq)]
pub enum TermQuery {
    /// The index cannot tell.
    Unknown,
    Term(Vec<u8>),
    /// Any term from the first up to those that begin with the second.
    Between(Vec<u8>, Vec<u8>),
    And(Vec<TermQuery>),
    AtLeast(usize, Vec<TermQuery>),
    Not(Box<TermQuery>),
    /// Only some of these rows match.
    Lossy(Box<TermQuery>),
}

impl TermQuery {
    pub fn any(parts: Vec<TermQuery>) -> Self {
        TermQuery::AtLeast(1, parts)
    }

    #[must_use]
    pub fn lossy(self) -> Self {
        TermQuery::Lossy(Box::new(self))
    }

    /// Whether every row that matches has one of its terms.
    pub fn needs_a_term(&self) -> bool {
        match self {
            TermQuery::Unknown | TermQuery::Not(_) => false,
            TermQuery::Term(_) | TermQuery::Between(..) => true,
            TermQuery::And(parts) => parts.iter().any(Self::needs_a_term),
            TermQuery::AtLeast(count, parts) => *count > 0 && parts.iter().all(Self::needs_a_term),
            TermQuery::Lossy(inner) => inner.needs_a_term(),
        }
    }
}

impl OperatorClass {
    /// The class of an index's key column. Errors: 42704, 42804.
    pub fn of(table: &Table, index: &Index, place: usize) -> Result<Self> {
        let name = index.declared.keys.get(place).and_then(|it| it.class.as_deref());
        let ty = table.columns[index.columns[place].ordinal].ty;
        Ok(match (name, ty) {
            (None, SqlType::Array(_)) => OperatorClass::Array,
            (None, SqlType::Jsonb) => OperatorClass::Jsonb,
            (Some("jsonb_path_ops"), SqlType::Jsonb) => OperatorClass::JsonbPath,
            (None, SqlType::TextBacked(TextBacked::Tsvector)) => OperatorClass::Tsvector,
            (None, SqlType::TextBacked(TextBacked::Hstore)) => OperatorClass::Hstore,
            (
                Some("gin_trgm_ops"),
                SqlType::Text | SqlType::Varchar(_) | SqlType::TextBacked(TextBacked::Citext),
            ) => OperatorClass::Trigram,
            (None, SqlType::Json | SqlType::Record(_)) => return Err(no_class(ty, "gin")),
            (Some(name), _) => {
                let message = format!("operator class \"{name}\" does not accept data type {ty}");
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message));
            }
            (None, _) => OperatorClass::Scalar(ty),
        })
    }

    /// Whether it answers `column operator value`, for a value of this type.
    pub fn supports(self, operator: &str, value: SqlType) -> bool {
        match self {
            OperatorClass::Array => matches!(operator, "@>" | "<@" | "&&" | "=") && value.element().is_some(),
            OperatorClass::Jsonb => matches!(operator, "@>" | "@?" | "@@" | "?" | "?|" | "?&"),
            OperatorClass::JsonbPath => matches!(operator, "@>" | "@?" | "@@"),
            OperatorClass::Tsvector => matches!(operator, "@@" | "@@@"),
            OperatorClass::Trigram => {
                matches!(operator, "~~" | "~~*" | "=" | "%" | "%>" | "%>>") && plain(value) == SqlType::Text
            }
            OperatorClass::Hstore => matches!(operator, "@>" | "?" | "?|" | "?&"),
            OperatorClass::Scalar(ty) => {
                matches!(operator, "=" | "<" | "<=" | ">" | ">=") && plain(ty) == plain(value)
            }
        }
    }

    /// Gives each term of a value at least once. NULL has none.
    pub fn terms(self, value: &Datum, add: &mut dyn FnMut(&[u8])) -> Result<()> {
        match (self, value) {
            (_, Datum::Null) => {}
            (OperatorClass::Scalar(ty), _) => add(&key(value, ty)?),
            (OperatorClass::Array, Datum::Array(array)) if array.items.is_empty() => add(EMPTY),
            (OperatorClass::Array, Datum::Array(array)) => {
                for item in &array.items {
                    add(&key(item, array.element)?);
                }
            }
            (_, Datum::Jsonb(text)) => json::terms(self, text, add)?,
            (_, Datum::Text(text)) => text::terms(self, text, add)?,
            _ => return Err(Error::internal("a value that its operator class does not take")),
        }
        Ok(())
    }

    /// The rows for which `column operator value` is true. The class [supports](Self::supports) the operator.
    pub fn query(self, operator: &str, value: &Datum, context: &EvalContext<'_>) -> Result<TermQuery> {
        let governor = context.governor;
        let query = match (self, value) {
            (_, Datum::Null) => TermQuery::any(Vec::new()),
            (OperatorClass::Scalar(ty), _) => {
                let term = key(value, ty)?;
                match operator {
                    "=" => TermQuery::Term(term),
                    "<" | "<=" => TermQuery::Between(Vec::new(), term).lossy(),
                    _ => TermQuery::Between(term, Vec::new()).lossy(),
                }
            }
            (OperatorClass::Array, Datum::Array(array)) => {
                governor.check_value(2 * size_of::<TermQuery>() * array.items.len())?;
                let items = array.items.iter().filter(|it| !it.is_null());
                let terms = items
                    .map(|it| key(it, array.element).map(TermQuery::Term))
                    .collect::<Result<Vec<_>>>()?;
                match operator {
                    "&&" => TermQuery::any(terms),
                    "@>" if terms.len() < array.items.len() => TermQuery::any(Vec::new()),
                    "@>" => TermQuery::And(terms),
                    "=" if !array.items.is_empty() => TermQuery::And(terms).lossy(),
                    _ => TermQuery::any([terms, vec![TermQuery::Term(EMPTY.to_vec())]].concat()).lossy(),
                }
            }
            (OperatorClass::Jsonb | OperatorClass::JsonbPath, _) => {
                json::query(self, operator, value, governor)?.lossy()
            }
            (OperatorClass::Hstore, _) if operator != "@>" => json::query(self, operator, value, governor)?,
            (_, Datum::Text(text)) => text::query(self, operator, text, context)?,
            _ => TermQuery::Unknown,
        };
        // A NULL has no terms either, and matches nothing.
        Ok(if query.needs_a_term() { query } else { TermQuery::Unknown })
    }
}

/// 42704
pub fn no_class(ty: SqlType, method: &str) -> Error {
    let message =
        format!("data type {} has no default operator class for access method \"{method}\"", ty.base_name());
    Error::new(SqlState::UNDEFINED_OBJECT, message)
}

/// Whether a cast leaves a value's terms as they are.
pub fn keeps_terms(from: SqlType, to: SqlType) -> bool {
    let (from, to) = from.element().zip(to.element()).unwrap_or((from, to));
    plain(from) == to || plain(from) == SqlType::Text && to == SqlType::Varchar(None)
}

/// The type without the modifiers, which a query's value need not share.
fn plain(ty: SqlType) -> SqlType {
    match ty {
        SqlType::Decimal { .. } => SqlType::Numeric,
        SqlType::Varchar(_) => SqlType::Text,
        SqlType::Char(_) => SqlType::Char(None),
        _ => ty,
    }
}

fn key(value: &Datum, ty: SqlType) -> Result<Vec<u8>> {
    let mut key = Vec::new();
    push_key(&mut key, value, plain(ty), false).map(|()| key)
}
