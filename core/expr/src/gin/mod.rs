//! The operator classes of GIN, GiST and BRIN: the terms of a value, and the terms that an operator looks for. Terms are stored, so they must never change.

mod extent;
mod geometry;
mod json;
mod ltree;
mod network;
mod range;
mod scan;
mod text;

pub use extent::{Extent, Window, ordered_bits};
pub use geometry::{fuzzy_box, shape_of};
pub use range::covered_ranges;
pub use scan::{TermRanges, TermScan, Verdict};

use crate::functions::EvalContext;
use orrery_base::kv::KeyRange;
use orrery_base::{Error, Result, SqlState};
use orrery_types::SqlType;
use orrery_types::catalog::{Index, IndexKind, Table};
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::text_backed::TextBacked;

/// Terms are cut to this length, and those that reach it need a recheck.
pub const TERM_BYTES_MAX: usize = 120;
/// The term of an array without elements, and of an empty range.
const EMPTY: &[u8] = &[];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorClass {
    Array,
    Jsonb,
    JsonbPath,
    Tsvector,
    Trigram,
    Hstore,
    /// `btree_gin`, `btree_gist` and BRIN: the value is its only term, as a B-tree's key of the [`plain`] type.
    Scalar(SqlType),
    /// For a range or multirange of this type.
    Range(SqlType),
    Network,
    /// For a key of this type, which may be an array.
    Ltree(SqlType),
    Geometry(TextBacked),
    /// A key of GiST or BRIN of which the index holds nothing.
    Unserved,
}

/// A set of rows, by the terms that they have.
#[derive(Clone, Debug, PartialEq)]
pub enum TermQuery {
    /// The index cannot tell.
    Unknown,
    Term(Vec<u8>),
    /// Any term from the first up to those that begin with the second.
    Between(Vec<u8>, Vec<u8>),
    /// Any of many terms that have few rows each. Only some of these rows match.
    Scan(Box<TermScan>),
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

    /// Any term in these ranges, which are in order and apart from each other.
    pub fn within(ranges: Vec<KeyRange>) -> Self {
        TermQuery::Scan(Box::new(TermScan::Ranges(TermRanges::new(ranges))))
    }

    #[must_use]
    pub fn lossy(self) -> Self {
        TermQuery::Lossy(Box::new(self))
    }

    /// Whether every row that matches has one of its terms.
    pub fn needs_a_term(&self) -> bool {
        match self {
            TermQuery::Unknown | TermQuery::Not(_) => false,
            TermQuery::Term(_) | TermQuery::Between(..) | TermQuery::Scan(_) => true,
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
            _ if index.kind == IndexKind::Brin => OperatorClass::of_brin(name.unwrap_or_default(), ty),
            (Some("gist_trgm_ops"), _)
                if matches!(ty.base(), SqlType::Text | SqlType::TextBacked(TextBacked::Citext)) =>
            {
                OperatorClass::Trigram
            }
            _ if index.kind != IndexKind::Gin => OperatorClass::of_gist(ty),
            (None | Some("gin__int_ops"), SqlType::Array(_)) => OperatorClass::Array,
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

    /// The class of GiST and SP-GiST for a type. PostgreSQL's several classes for one type differ only in how they store it.
    pub fn of_gist(ty: SqlType) -> Self {
        match ty {
            _ if ty.element().unwrap_or(ty) == SqlType::TextBacked(TextBacked::Ltree) => {
                OperatorClass::Ltree(ty)
            }
            _ if is_scalar(ty) => OperatorClass::Scalar(ty),
            SqlType::Array(_) => OperatorClass::Array,
            SqlType::TextBacked(TextBacked::Range(span) | TextBacked::Multirange(span))
                if range::is_measurable(span) =>
            {
                OperatorClass::Range(ty)
            }
            SqlType::TextBacked(TextBacked::Inet | TextBacked::Cidr) => OperatorClass::Network,
            SqlType::TextBacked(TextBacked::Tsvector) => OperatorClass::Tsvector,
            SqlType::TextBacked(TextBacked::Hstore) => OperatorClass::Hstore,
            _ => shape_of(ty).map_or(OperatorClass::Unserved, OperatorClass::Geometry),
        }
    }

    /// Only the classes of minima and maxima are served. The default one has an empty name.
    fn of_brin(name: &str, ty: SqlType) -> Self {
        if name.contains("_minmax_") || name.is_empty() && is_scalar(ty) {
            OperatorClass::Scalar(ty)
        } else {
            OperatorClass::Unserved
        }
    }

    /// Whether it answers `column operator value`, for a value of this type.
    pub fn supports(self, operator: &str, value: SqlType) -> bool {
        match self {
            OperatorClass::Array if operator == "@@" => value == SqlType::TextBacked(TextBacked::QueryInt),
            OperatorClass::Array => matches!(operator, "@>" | "<@" | "&&" | "=") && value.element().is_some(),
            OperatorClass::Jsonb => matches!(operator, "@>" | "@?" | "@@" | "?" | "?|" | "?&"),
            OperatorClass::JsonbPath => matches!(operator, "@>" | "@?" | "@@"),
            OperatorClass::Tsvector => matches!(operator, "@@" | "@@@"),
            OperatorClass::Trigram => {
                matches!(operator, "~~" | "~~*" | "=" | "%" | "%>" | "%>>") && plain(value) == SqlType::Text
            }
            OperatorClass::Hstore => matches!(operator, "@>" | "?" | "?|" | "?&"),
            // The planner turns other comparisons into bounds, as for a B-tree.
            OperatorClass::Scalar(ty) => operator == "=" && plain(ty) == plain(value),
            OperatorClass::Range(ty) => range::supports(ty, operator, value),
            OperatorClass::Network => network::supports(operator, value),
            OperatorClass::Ltree(ty) => ltree::supports(ty, operator, value),
            OperatorClass::Geometry(_) => geometry::supports(operator, value),
            OperatorClass::Unserved => false,
        }
    }

    /// Gives each term of a value at least once. NULL has none.
    pub fn terms(self, value: &Datum, add: &mut dyn FnMut(&[u8])) -> Result<()> {
        match (self, value) {
            (_, Datum::Null) | (OperatorClass::Unserved, _) => {}
            (OperatorClass::Range(ty), _) => add(&range::term(value, ty)?),
            (OperatorClass::Network, Datum::Text(text)) => add(&network::term(text)?),
            (OperatorClass::Ltree(_), _) => ltree::terms(value, add),
            (OperatorClass::Geometry(kind), Datum::Text(text)) => add(&geometry::term(kind, text)?),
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
    pub fn query(
        self,
        operator: &str,
        value: &Datum,
        value_type: SqlType,
        context: &EvalContext<'_>,
    ) -> Result<TermQuery> {
        let governor = context.governor;
        let query = match (self, value) {
            (_, Datum::Null) => TermQuery::any(Vec::new()),
            (OperatorClass::Scalar(ty), _) => TermQuery::Term(key(value, ty)?),
            (OperatorClass::Range(_), _) => range::query(operator, value, value_type)?,
            (OperatorClass::Network, Datum::Text(text)) => network::query(operator, text)?,
            (OperatorClass::Ltree(_), _) => ltree::query(operator, value, governor)?,
            (OperatorClass::Geometry(_), Datum::Text(text)) => shape_of(value_type)
                .map_or(Ok(TermQuery::Unknown), |kind| geometry::query(operator, kind, text))?,
            // The value is a `query_int`.
            (OperatorClass::Array, Datum::Text(text)) => {
                governor.check_value(size_of::<TermQuery>() * text.len())?;
                let term = |word: &str| key(&Datum::Int4(word.parse().ok()?), SqlType::Int4).ok();
                boolean_query(text, &|word| term(word).map_or(TermQuery::Unknown, TermQuery::Term))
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
    if from == SqlType::TextBacked(TextBacked::Cidr) && to == SqlType::TextBacked(TextBacked::Inet) {
        return true;
    }
    let (from, to) = from.element().zip(to.element()).unwrap_or((from, to));
    plain(from) == to || plain(from) == SqlType::Text && to == SqlType::Varchar(None)
}

/// The type without the modifiers, which a query's value need not share.
pub fn plain(ty: SqlType) -> SqlType {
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

/// Whether the order of a type's values is all that an index can use.
fn is_scalar(ty: SqlType) -> bool {
    use TextBacked::{Bit, Citext, Macaddr, Money, PgLsn, Tid, Timetz, Varbit};
    match ty {
        SqlType::TextBacked(kind) => {
            matches!(kind, Bit(_) | Varbit(_) | Timetz(_) | Money | Macaddr | Citext | PgLsn | Tid)
        }
        SqlType::Json | SqlType::Jsonb | SqlType::Array(_) | SqlType::Record(_) | SqlType::Vector(..) => {
            false
        }
        _ => true,
    }
}

/// A superset of the rows for an `ltxtquery` or a `query_int`. Without a negation a row needs one of the words, and without `|` all.
fn boolean_query(text: &str, of_word: &dyn Fn(&str) -> TermQuery) -> TermQuery {
    if text.contains('!') {
        return TermQuery::Unknown;
    }
    let words = text.split(['&', '|', '(', ')', ' ']).filter(|word| !word.is_empty()).map(of_word).collect();
    let query = if text.contains('|') { TermQuery::any(words) } else { TermQuery::And(words) };
    query.lossy()
}
