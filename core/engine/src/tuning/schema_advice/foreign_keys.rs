//! References that are not declared. A column's name or a logged join suggests one, and its values are looked up in the primary key.

use super::joins::Workload;
use super::primary_keys::is_key_type;
use super::reader::{Extent, Reader};
use super::{Advice, VALUE_COUNT_MIN, integer, integer_bytes, is_examined, row_names, words};
use orrery_base::Result;
use orrery_base::limits::KEY_BYTES_MAX;
use orrery_types::SqlType;
use orrery_types::catalog::{Catalog, Table, full_name};
use orrery_types::datum::Datum;
use orrery_types::encode::push_key;
use orrery_types::names::{self, quoted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// With more values missing than this, it is taken for no reference.
const MISSING_PERCENT_MAX: usize = 5;
/// One join may be somebody's experiment.
const JOIN_CALL_COUNT_MIN: u64 = 3;

/// A column that refers to a key.
#[derive(Clone, Copy)]
pub(super) struct Link<'a> {
    pub(super) table: &'a Table,
    pub(super) column: usize,
    pub(super) target: &'a Arc<Table>,
    pub(super) key: usize,
}

impl Link<'_> {
    pub(super) fn shown_key(&self, catalog: &Catalog) -> String {
        format!("{}.{}", catalog.shown_name(&self.target.name), self.target.columns[self.key].name)
    }
}

/// One for each column of the table's foreign keys.
pub(super) fn declared<'a>(catalog: &'a Catalog, table: &'a Table) -> Vec<Link<'a>> {
    let mut links = BTreeMap::new();
    for foreign in &table.foreign_keys {
        let Some(target) = catalog.table_by_id(foreign.target) else { continue };
        let pairs = foreign.columns.iter().zip(&foreign.target_columns);
        links.extend(pairs.map(|(&column, &key)| (column, Link { table, column, target, key })));
    }
    links.into_values().collect()
}

/// The tables whose primary key is one column, by their schema and by the names that a referring column would have.
pub(super) struct Targets<'a>(BTreeMap<(Option<u32>, String), &'a Arc<Table>>);

impl<'a> Targets<'a> {
    pub(super) fn new(catalog: &'a Catalog) -> Self {
        let mut targets = BTreeMap::new();
        for table in catalog.tables.values().filter(|it| it.primary_key.len() == 1) {
            let key = words(&table.columns[table.primary_key[0]].name).concat();
            for row in row_names(table) {
                let name = if key.starts_with(&row) && key != "id" { key.clone() } else { row + &key };
                targets.entry((names::schema_of(&table.name), name)).or_insert(table);
            }
        }
        Targets(targets)
    }

    pub(super) fn candidates(
        &self,
        reader: &Reader<'a>,
        table: &'a Table,
        readable: &[usize],
        workload: &Workload,
    ) -> Vec<Candidate<'a>> {
        let candidate = |&column: &usize| {
            let link = |target: &'a Arc<Table>| match target.primary_key[..] {
                [key] => Some(Link { table, column, target, key }).filter(|it| is_possible(reader, it)),
                _ => None,
            };
            // A join of two primary keys does not say which refers to which.
            let joins = workload
                .partners((table.id.0, column))
                .filter(|it| it.1 >= JOIN_CALL_COUNT_MIN && table.primary_key != [column]);
            let joined = joins.filter_map(|((id, key), calls)| {
                Some((link(reader.catalog.table_by_id(id)?).filter(|it| it.key == key)?, calls))
            });
            let words = words(&table.columns[column].name);
            let named =
                |start: usize| link(self.0.get(&(names::schema_of(&table.name), words[start..].concat()))?);
            joined.max_by_key(|it| it.1).or_else(|| Some(((0..words.len()).find_map(named)?, 0)))
        };
        let undeclared =
            readable.iter().filter(|it| !table.foreign_keys.iter().any(|key| key.columns.contains(it)));
        let found: Vec<_> = undeclared.filter_map(candidate).collect();
        let new = |&(link, join_count): &(Link<'a>, u64)| Candidate {
            link,
            join_count,
            value_count: 0,
            keys: BTreeSet::new(),
            key_count_max: reader.lookup_count() / found.len() / reader.parts(link.target).len().max(1),
        };
        found.iter().map(new).collect()
    }
}

fn is_possible(reader: &Reader<'_>, &Link { table, column, target, key }: &Link<'_>) -> bool {
    let (from, to) = (table.columns[column].ty, target.columns[key].ty);
    let is_alike = from == to
        || integer_bytes(from).and(integer_bytes(to)).is_some()
        || [from.base(), to.base()] == [SqlType::Text; 2];
    is_alike
        && is_key_type(to)
        && (table.id, column) != (target.id, key)
        && (table.declared.is_unlogged || !target.declared.is_unlogged)
        && is_examined(reader.catalog, target)
        && reader.catalog.is_complete(target, None)
        && reader.may_read(target, key)
}

pub(super) struct Candidate<'a> {
    pub(super) link: Link<'a>,
    /// 0 if its name suggested it.
    join_count: u64,
    value_count: u64,
    /// Its distinct values as keys of the target, each with whether it fits there at all.
    keys: BTreeSet<(Vec<u8>, bool)>,
    key_count_max: usize,
}

impl Candidate<'_> {
    pub(super) fn observe(&mut self, row: &[Datum]) -> Result<()> {
        let (value, ty) = (&row[self.link.column], self.link.target.columns[self.link.key].ty);
        if value.is_null() || self.keys.len() >= self.key_count_max {
            return Ok(());
        }
        let converted = match (integer(value), ty) {
            (Some(it), SqlType::Int2) => it.try_into().ok().map(Datum::Int2),
            (Some(it), SqlType::Int4) => it.try_into().ok().map(Datum::Int4),
            (Some(it), _) => Some(Datum::Int8(it)),
            (None, _) => Some(value.clone()),
        };
        let mut key = Vec::new();
        push_key(&mut key, converted.as_ref().unwrap_or(value), ty, false)?;
        self.keys.insert((
            key[..key.len().min(KEY_BYTES_MAX)].to_vec(),
            converted.is_some() && key.len() <= KEY_BYTES_MAX,
        ));
        self.value_count += 1;
        Ok(())
    }

    pub(super) async fn advice(&self, reader: &Reader<'_>, extent: Extent) -> Result<Option<Advice>> {
        let (Link { table, column, target, key }, catalog, count) =
            (self.link, reader.catalog, self.keys.len());
        let keys: Vec<&[u8]> = self.keys.iter().filter(|it| it.1).map(|it| &it.0[..]).collect();
        let unfit = count - keys.len();
        let missing = reader.count_missing(target, keys).await?.map_or(count, |it| it + unfit);
        if self.value_count < VALUE_COUNT_MIN || 100 * missing > MISSING_PERCENT_MAX * count {
            return Ok(None);
        }
        let hint = match self.join_count {
            0 => "it is named after".to_owned(),
            calls => format!("{calls} calls joined it to"),
        };
        let values = match count < self.key_count_max {
            true => format!("its {count} distinct values in {extent}"),
            false => format!("its first {count} distinct values"),
        };
        let name = &table.columns[column].name;
        let statement = format!(
            "ALTER TABLE {} ADD FOREIGN KEY ({}) REFERENCES {} ({}){}",
            full_name(catalog, &table.name),
            quoted(name),
            full_name(catalog, &target.name),
            quoted(&target.columns[key].name),
            if missing > 0 { " NOT VALID" } else { "" }
        );
        // A partitioned table takes no foreign key that is NOT VALID.
        let is_blocked = missing > 0 && table.is_partitioned();
        let remark = if is_blocked { "; the others must be changed first" } else { "" };
        Ok(Some(Advice {
            kind: "missing foreign key",
            column: Some(name.clone()),
            evidence: format!(
                "{hint} {}, which has {} of {values}{remark}",
                self.link.shown_key(catalog),
                count - missing
            ),
            statement: (!is_blocked).then_some(statement),
        }))
    }
}
