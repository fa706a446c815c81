//! Columns that are worth copying into the table that refers to theirs, because frequent joins fetch little else. The statement adds the
//! copy and the two triggers that maintain it.

use super::foreign_keys::Link;
use super::joins::{Join, Workload};
use super::primary_keys::is_key_type;
use super::{Advice, is_examined};
use orrery_base::hash::hash64;
use orrery_plan::optimize::is_large;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table, full_name};
use orrery_types::names::{self, quoted};
use std::collections::BTreeMap;

const CALL_COUNT_MIN: u64 = 20;
/// A join that fetches more columns than this stays a join.
const COLUMN_COUNT_MAX: usize = 2;
/// An update of the original rewrites every copy, so it takes this many joins to pay for one.
const JOINS_PER_UPDATE_MIN: u64 = 100;
const NAME_BYTES_MAX: usize = 63;

pub(super) fn advice(catalog: &Catalog, link: &Link<'_>, workload: &Workload) -> Vec<Advice> {
    let (table, target) = (link.table, link.target);
    let mut by_column = BTreeMap::<usize, Vec<&Join>>::new();
    for join in workload.joins((table.id.0, link.column), (target.id.0, link.key)) {
        if join.read.len() <= COLUMN_COUNT_MAX {
            join.read.iter().for_each(|it| by_column.entry(*it).or_default().push(join));
        }
    }
    let advice = |(ordinal, joins): (usize, Vec<&Join>)| {
        let (column, reference) = (&target.columns[ordinal], &table.columns[link.column].name);
        let (calls, updates) =
            (joins.iter().map(|it| it.calls).sum::<u64>(), workload.update_count((target.id.0, ordinal)));
        let copy = format!("{}_{}", reference.strip_suffix("_id").unwrap_or(reference), column.name);
        let copy = names::cut(&copy, NAME_BYTES_MAX);
        let is_plain = (is_key_type(column.ty)
            || matches!(column.ty, SqlType::Bool | SqlType::Float4 | SqlType::Float8))
            && column.generated.is_none()
            && column.declared.collation.is_none();
        let pays = calls >= CALL_COUNT_MIN.max(updates.saturating_mul(JOINS_PER_UPDATE_MIN));
        (pays && is_plain && table.column(copy).is_none() && can_copy(catalog, link)).then(|| Advice {
            kind: "denormalise",
            column: Some(copy.to_owned()),
            evidence: format!(
                "{calls} calls joined {} for {} and at most one other column, and {updates} updated it; most are of statement {}",
                catalog.shown_name(&target.name),
                column.name,
                joins[0].statement
            ),
            statement: Some(statement(catalog, link, ordinal, copy)),
        })
    };
    by_column.into_iter().filter_map(advice).collect()
}

/// The copy must reach no further readers, and filling it must fire no trigger and fail no check.
fn can_copy(catalog: &Catalog, &Link { table, column, target, key }: &Link<'_>) -> bool {
    let (own, theirs) = (catalog.access.of(table.id.0), catalog.access.of(target.id.0));
    let is_quiet = |part: &Table| {
        let security = catalog.access.of(part.id.0);
        security.owner == theirs.owner
            && (security.acl.is_none() || security.acl == theirs.acl)
            && names::schema_of(&part.name) == names::schema_of(&target.name)
            && security.triggers.iter().all(|it| !it.columns.is_empty())
            && part.checks.iter().all(|it| !it.unchecked)
    };
    let partitions = catalog.descendants(table);
    let family = || [table].into_iter().chain(partitions.iter().map(|it| &**it));
    target.primary_key == [key]
        && table.id != target.id
        && is_examined(catalog, target)
        && !own.row_security
        && !theirs.row_security
        && table.columns[column].generated.is_none()
        // The row that is referred to must be there first.
        && !table.foreign_keys.iter().any(|it| it.deferrable && it.columns.contains(&column))
        && family().any(is_large)
        && family().all(is_quiet)
}

/// One DO block, so that it takes effect whole. The functions run as the tables' owner, since a writer of one may have no right to the other.
fn statement(catalog: &Catalog, link: &Link<'_>, ordinal: usize, copy: &str) -> String {
    let (table, target) = (full_name(catalog, &link.table.name), full_name(catalog, &link.target.name));
    let stem = format!("{}_{copy}", names::last(&link.table.name));
    let stem = match names::cut(&stem, NAME_BYTES_MAX - "_0000_fetch".len()) {
        cut if cut == stem => cut.to_owned(),
        cut => format!("{cut}_{:04x}", hash64(0, stem.as_bytes()) as u16),
    };
    let (schema, owner) =
        (quoted(catalog.schema_name(&link.table.name)), quoted(catalog.access.owner_name(link.table.id.0)));
    let trigger = |suffix: &str, event: String, body: String| {
        let (name, body) =
            (quoted(&format!("{stem}_{suffix}")), dollar_quoted(&format!("BEGIN {body}; RETURN NEW; END")));
        format!(
            "CREATE FUNCTION {schema}.{name}() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog AS {body};\n\
             ALTER FUNCTION {schema}.{name}() OWNER TO {owner};\n\
             CREATE TRIGGER {name} {event} EXECUTE FUNCTION {schema}.{name}();\n\
             REVOKE ALL ON FUNCTION {schema}.{name}() FROM PUBLIC;"
        )
    };
    let original = &link.target.columns[ordinal];
    let [copy, value, reference, key] =
        [copy, &original.name, &link.table.columns[link.column].name, &link.target.columns[link.key].name]
            .map(quoted);
    let steps = [
        format!("LOCK TABLE {target} IN SHARE ROW EXCLUSIVE MODE;"),
        format!("ALTER TABLE {table} ADD COLUMN {copy} {};", original.ty),
        format!("UPDATE {table} c SET {copy} = o.{value} FROM {target} o WHERE o.{key} = c.{reference};"),
        trigger(
            "fetch",
            format!("BEFORE INSERT OR UPDATE OF {reference}, {copy} ON {table} FOR EACH ROW"),
            format!(
                "SELECT o.{value} INTO NEW.{copy} FROM {target} o WHERE o.{key} = NEW.{reference} FOR SHARE"
            ),
        ),
        trigger(
            "push",
            format!("AFTER UPDATE ON {target} FOR EACH ROW WHEN (OLD.{value} IS DISTINCT FROM NEW.{value})"),
            format!("UPDATE {table} c SET {copy} = NEW.{value} WHERE c.{reference} = NEW.{key}"),
        ),
    ];
    format!("DO {}", dollar_quoted(&format!("BEGIN\n{}\nEND", steps.join("\n"))))
}

/// Names may contain any delimiter.
fn dollar_quoted(body: &str) -> String {
    let mut delimiter = "$$".to_owned();
    while body.contains(&delimiter) {
        delimiter.insert(1, 'x');
    }
    format!("{delimiter} {body} {delimiter}")
}
