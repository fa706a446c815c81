//! Comments by the numbers of what they are on.

use super::definitions::constraints;
use super::{int4, oid, oids, text};
use orrery_types::catalog::{Catalog, Commented, CommentedPart};
use orrery_types::datum::Datum;

/// `pg_class`
pub const CLASS: i64 = 1_259;
const TYPE: i64 = 1_247;
const CONSTRAINT: i64 = 2_606;
const POLICY: i64 = 3_256;
const NAMESPACE: i64 = 2_615;
/// `pg_proc`
const FUNCTION: i64 = 1_255;

/// A comment.
pub struct Description<'a> {
    /// The number of what it is on.
    pub object: i64,
    /// The number of the relation that lists such objects.
    pub class: i64,
    /// The column's number; 0: it is on the object.
    pub column: i64,
    pub text: &'a str,
}

/// All comments.
pub fn all(catalog: &Catalog) -> Vec<Description<'_>> {
    let with_place = |(on, text)| {
        let (object, class, column) = place(catalog, on)?;
        Some(Description { object, class, column, text })
    };
    let mut all: Vec<_> =
        catalog.comments.iter().map(|(on, text)| (on, text.as_str())).filter_map(with_place).collect();
    all.extend(catalog.rules().filter_map(|(_, rule)| {
        Some(Description {
            object: oids::of(rule.id),
            class: super::rules::CLASS,
            column: 0,
            text: rule.comment.as_ref()?,
        })
    }));
    all.extend(catalog.triggers().filter_map(|(_, it)| {
        Some(Description {
            object: oids::of(it.id),
            class: super::triggers::CLASS,
            column: 0,
            text: it.comment.as_ref()?,
        })
    }));
    // pg_dump takes any other comment on it, or none, for the user's.
    if all.iter().all(|it| it.object != oids::PUBLIC) {
        all.push(Description {
            object: oids::PUBLIC,
            class: NAMESPACE,
            column: 0,
            text: "standard public schema",
        });
    }
    all
}

fn place(catalog: &Catalog, on: &Commented) -> Option<(i64, i64, i64)> {
    let Commented { object, part } = on;
    Some(match part {
        CommentedPart::Whole if *object == 0 => (oids::PUBLIC, NAMESPACE, 0),
        CommentedPart::Whole if catalog.schemas.contains_key(object) => (oids::of(*object), NAMESPACE, 0),
        CommentedPart::Whole if catalog.publications.contains_key(object) => {
            (oids::of(*object), super::publications::CLASS, 0)
        }
        CommentedPart::Whole if let Some(ty) = catalog.types.get(object) => (oids::user_type(ty).0, TYPE, 0),
        CommentedPart::Whole if let Some(it) = catalog.text_objects.get(object) => {
            (oids::of(it.id), super::text_search::class(it.kind), 0)
        }
        CommentedPart::Whole if catalog.functions.get(object).is_some_and(|it| it.is_operator()) => {
            (oids::of(*object), super::operators::CLASS, 0)
        }
        CommentedPart::Whole if catalog.functions.get(object).is_some_and(|entry| entry.cast().is_some()) => {
            (oids::of(*object), super::casts::CLASS, 0)
        }
        CommentedPart::Whole if catalog.functions.contains_key(object) => (oids::of(*object), FUNCTION, 0),
        // They have no rows in `pg_proc`.
        CommentedPart::Function(_) => return None,
        CommentedPart::Whole => (oids::of(*object), CLASS, 0),
        CommentedPart::Policy(id) => (oids::of(*id), POLICY, 0),
        CommentedPart::Column(ordinal) => {
            let relation = if catalog.types.contains_key(object) {
                oids::composite_relation(*object)
            } else {
                oids::of(*object)
            };
            let number = catalog.table_by_id(*object).map_or(ordinal + 1, |it| it.column_number(*ordinal));
            (relation, CLASS, number as i64)
        }
        CommentedPart::Index(name) => {
            let table = catalog.table_by_id(*object)?;
            let index = table.indexes.iter().find(|it| it.name == *name).map(|it| it.id());
            let index = index
                .or_else(|| table.placeholder_indexes.iter().find(|it| it.name == *name).map(|it| it.id));
            (index.map_or_else(|| oids::primary_key(table), oids::of), CLASS, 0)
        }
        CommentedPart::Constraint(name) => {
            let Some(table) = catalog.table_by_id(*object) else {
                let place = catalog.domains(*object).pop()?.checks.iter().position(|it| it.name == *name)?;
                return Some((oids::check(*object, place), CONSTRAINT, 0));
            };
            let found = constraints(catalog, table).into_iter().find(|it| it.name == *name)?;
            (found.number, CONSTRAINT, 0)
        }
    })
}

/// The rows of `pg_description`.
pub(super) fn descriptions(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let row = |it: Description<'_>| vec![oid(it.object), oid(it.class), int4(it.column), text(it.text)];
    all(catalog).into_iter().map(row).collect()
}
