//! `orrery.schema_advice` (`docs/guides/schema-advice.md`): changes of the schema that its definitions, its rows or the logged joins suggest.
//!
//! - ADVICE1: advice depends on a column's values only if the reader may read that column in all rows. It never quotes a value.
//! - ADVICE2: a statement loses nothing. Where a row that was not read contradicts it, it fails whole.
//! - ADVICE3: the rows, bytes and lookups of one reading are bounded, and it waits for no lock.

mod denormalise;
mod foreign_keys;
mod indexes;
mod joins;
mod primary_keys;
mod reader;
mod retype;
mod text_forms;
mod types;

use crate::state::statement_log::StatementLog;
use crate::statement::system_views::{ViewRows, opt, text};
use orrery_base::kv::Transaction;
use orrery_base::{Cx, Result};
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table, is_temporary};
use orrery_types::datum::Datum;
use reader::Reader;

/// Fewer values are no evidence.
const VALUE_COUNT_MIN: u64 = 10;

/// A table's id and a column's ordinal.
type ColumnId = (u32, usize);

/// A row of the view, without its relation.
struct Advice {
    kind: &'static str,
    column: Option<String>,
    evidence: String,
    /// `None` where the owner has to decide something first; the evidence says what.
    statement: Option<String>,
}

/// Errors: 57014, those of reading.
pub(super) async fn rows(
    log: &StatementLog,
    cx: &Cx,
    catalog: &Catalog,
    txn: &dyn Transaction,
) -> Result<ViewRows> {
    let workload = joins::Workload::read(log, cx, catalog).await?;
    let targets = foreign_keys::Targets::new(catalog);
    let retyper = retype::Retyper::new(catalog);
    let reader = Reader::new(cx, catalog, txn);
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| !is_temporary(&it.name)) {
        cx.yield_now().await;
        cx.check_cancel()?;
        let mut all = indexes::redundant(catalog, table);
        if is_examined(catalog, table) {
            let readable = reader.readable(table);
            let mut references = targets.candidates(&reader, table, &readable, &workload);
            let mut keys = primary_keys::Candidates::new(catalog, table, &readable);
            let mut profiles: Vec<_> =
                readable.iter().filter_map(|it| types::Profile::new(table, *it)).collect();
            let mut observe = |row: &[Datum]| {
                profiles.iter_mut().for_each(|it| it.observe(row));
                references.iter_mut().try_for_each(|it| it.observe(row))?;
                keys.observe(row)
            };
            let extent = reader.scan(table, &readable, &mut observe).await?;
            let mut links = foreign_keys::declared(catalog, table);
            for reference in &references {
                if let Some(advice) = reference.advice(&reader, extent).await? {
                    all.push(advice);
                    links.push(reference.link);
                }
            }
            all.extend(keys.advice(extent));
            all.extend(links.iter().filter_map(|it| types::narrow_reference(&retyper, it)));
            // The two ends of a join must keep types that can be compared.
            profiles.retain(|it| {
                !workload.is_joined((table.id.0, it.ordinal))
                    && links.iter().all(|link| link.column != it.ordinal)
            });
            all.extend(profiles.iter().filter_map(|it| it.advice(&retyper, &workload, extent)));
            all.extend(links.iter().flat_map(|it| denormalise::advice(catalog, it, &workload)));
        }
        let relation = text(catalog.shown_name(&table.name));
        let row = |it: Advice| {
            vec![text(it.kind), relation.clone(), opt(it.column), text(it.evidence), opt(it.statement)]
        };
        rows.extend(all.into_iter().map(row));
    }
    Ok(rows)
}

/// A partitioned table stands for its partitions. No key holds across INHERITS, and a materialized view cannot be altered.
fn is_examined(catalog: &Catalog, table: &Table) -> bool {
    !is_temporary(&table.name)
        && table.inheritance.parents.is_empty()
        && (table.is_partitioned() || !catalog.has_children(table))
        && !catalog.materialized.contains_key(&table.id.0)
}

/// The words of `unit_price` or `unitPrice`, in lower case.
fn words(name: &str) -> Vec<String> {
    let (mut spaced, mut is_after_lower) = (String::new(), false);
    for letter in name.chars() {
        spaced.extend((is_after_lower && letter.is_ascii_uppercase()).then_some('_'));
        spaced.push(letter.to_ascii_lowercase());
        is_after_lower = letter.is_ascii_lowercase();
    }
    spaced.split(['_', ' ', '-']).filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

/// What one row of a table may be called, without separators: for `order_lines`, `orderline` among others.
fn row_names(table: &Table) -> Vec<String> {
    let name = words(orrery_types::names::last(&table.name)).concat();
    let endings = [("", ""), ("s", ""), ("es", ""), ("ies", "y")];
    endings
        .iter()
        .filter_map(|(plural, singular)| Some(format!("{}{singular}", name.strip_suffix(plural)?)))
        .collect()
}

fn integer_bytes(ty: SqlType) -> Option<u64> {
    match ty {
        SqlType::Int2 => Some(2),
        SqlType::Int4 => Some(4),
        SqlType::Int8 => Some(8),
        _ => None,
    }
}

fn integer(value: &Datum) -> Option<i64> {
    match *value {
        Datum::Int2(it) => Some(it.into()),
        Datum::Int4(it) => Some(it.into()),
        Datum::Int8(it) => Some(it),
        _ => None,
    }
}
