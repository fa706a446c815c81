//! What the catalog says of tables that belong together: `pg_inherits`, `pg_partitioned_table`, keys and bounds as text.

use super::{
    BOOL, CatalogView, INT2, INT2_VECTOR, Lookup, OID, TEXT, int2, int4, oid, oids, relations, text, vector,
};
use crate::bind::print::{self, Style};
use orrery_expr::Expr;
use orrery_types::SqlType;
use orrery_types::catalog::declared::collate_clause;
use orrery_types::catalog::{
    Bound, Catalog, Edge, HashVersion, Index, PartitionKey, Partitioning, Strategy, Table, ValueType,
};
use orrery_types::datum::Datum;
use orrery_types::text::{self as texts, FormatSettings};

pub(super) const VIEWS: &[CatalogView] = &[
    CatalogView {
        schema: "pg_catalog",
        name: "pg_inherits",
        columns: &[
            ("inhrelid", OID),
            ("inhparent", OID),
            ("inhseqno", super::INT4),
            ("inhdetachpending", BOOL),
        ],
        rows: inherits,
    },
    CatalogView {
        schema: "pg_catalog",
        name: "pg_partitioned_table",
        columns: &[
            ("partrelid", OID),
            ("partstrat", TEXT),
            ("partnatts", INT2),
            ("partdefid", OID),
            ("partattrs", INT2_VECTOR),
            ("partexprs", TEXT),
            ("has_own_hash", BOOL),
        ],
        rows: partitioned,
    },
];

/// A key or index of a partitioned table, or of a partition.
pub(super) struct PartitionedIndex {
    pub(super) number: i64,
    /// The number of the one that it is there for.
    pub(super) parent: Option<i64>,
}

/// Those of one table: first its primary key, if it has one, then its indexes.
pub(super) fn partitioned_indexes(catalog: &Catalog, table: &Table) -> Vec<PartitionedIndex> {
    let parent = catalog.partition_parent(table);
    let has_key = |table: &Table| table.primary_key_name.is_some();
    let key = has_key(table).then(|| PartitionedIndex {
        number: oids::primary_key(table),
        parent: parent.filter(|it| has_key(it)).map(|it| oids::primary_key(it)),
    });
    let index = |(place, index): (usize, &Index)| {
        let is_above = |parent: &Table, it: &&Index| table.index_like(parent, it) == Some(place);
        let above = parent.and_then(|parent| parent.indexes.iter().find(|it| is_above(parent, it)));
        PartitionedIndex { number: oids::of(index.id()), parent: above.map(|it| oids::of(it.id())) }
    };
    key.into_iter().chain(table.indexes.iter().enumerate().map(index)).collect()
}

fn inherits(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    let row = |child: i64, parent: i64, number: i64| {
        vec![oid(child), oid(parent), int4(number), Datum::Bool(false)]
    };
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        for (place, parent) in table.inheritance.parents.iter().enumerate() {
            rows.push(row(oids::of(table.id.0), oids::of(*parent), place as i64 + 1));
        }
        if table.inheritance.bound.is_some() {
            let indexes = partitioned_indexes(catalog, table);
            rows.extend(indexes.iter().filter_map(|it| Some(row(it.number, it.parent?, 1))));
        }
    }
    rows
}

fn partitioned(catalog: &Catalog) -> Vec<Vec<Datum>> {
    let mut rows = Vec::new();
    for table in catalog.tables.values().filter(|it| relations::is_seen(catalog, &it.name)) {
        let Some(partitioning) = &table.inheritance.partitioning else { continue };
        let strategy = match partitioning.strategy {
            Strategy::List => "l",
            Strategy::Range => "r",
            Strategy::Hash => "h",
        };
        let is_default = |it: &&&std::sync::Arc<Table>| it.inheritance.bound == Some(Bound::Default);
        let default = catalog.children(table).iter().find(is_default).map_or(0, |it| oids::of(it.id.0));
        let number = |key: &PartitionKey| table.column(&key.column()?);
        let exprs = partitioning.keys.iter().filter(|key| !key.is_column);
        let exprs: Vec<String> =
            exprs.map(|key| print::expression(catalog, &key.expression, Style::Catalog)).collect();
        rows.push(vec![
            oid(oids::of(table.id.0)),
            text(strategy),
            int2(partitioning.keys.len()),
            oid(default),
            vector(partitioning.keys.iter().map(|key| number(key).map_or(0, |at| table.column_number(at)))),
            if exprs.is_empty() { Datum::Null } else { text(exprs.join(", ")) },
            Datum::Bool(
                partitioning.strategy == Strategy::Hash
                    && (partitioning.hash == HashVersion::First
                        || partitioning.keys.iter().any(|key| key.is_nondeterministic)),
            ),
        ]);
    }
    rows
}

/// What the catalog's functions say of a table that has partitions, or is one.
pub(super) fn text_of(catalog: &Catalog, table: &Table, what: Lookup) -> Option<String> {
    match what {
        Lookup::PartitionConstraint => super::constraint_text(catalog, table),
        Lookup::PartitionKey => key_definition(catalog, table, Style::Catalog),
        _ => {
            let is_one = table.is_partitioned() || table.inheritance.bound.is_some();
            let numbers = catalog.partition_line(table);
            let numbers: Vec<String> = numbers.iter().map(|it| oids::of(it.id.0).to_string()).collect();
            is_one.then(|| numbers.join(","))
        }
    }
}

/// `pg_get_partkeydef`
pub fn key_definition(catalog: &Catalog, table: &Table, style: Style) -> Option<String> {
    let strategy = table.inheritance.partitioning.as_ref()?.strategy;
    Some(format!("{} ({})", strategy.word(), key_list(catalog, table, style)))
}

/// The parts of a table's partition key.
pub fn key_list(catalog: &Catalog, table: &Table, style: Style) -> String {
    let keys = table.inheritance.partitioning.iter().flat_map(|it| &it.keys);
    keys.map(|key| print::key(catalog, &key.expression, style) + &collate_clause(key.collation.as_deref()))
        .collect::<Vec<_>>()
        .join(", ")
}

/// A value in an expression.
pub(super) fn typed_value(catalog: &Catalog, value: &Datum, ty: SqlType) -> String {
    if let SqlType::Enum(_) = ty {
        let name = super::type_text(catalog, ValueType::Plain(ty));
        return format!("{}::{name}", self::value(value, ty));
    }
    crate::explain::print(&Expr::Literal { value: value.clone(), ty }, &[])
}

/// A value in a bound.
fn value(value: &Datum, ty: SqlType) -> String {
    let shown = texts::format(value, ty, FormatSettings::default());
    let is_bare = match value {
        Datum::Null => return "NULL".to_owned(),
        Datum::Bool(value) => return value.to_string(),
        Datum::Int4(value) => *value >= 0,
        Datum::Numeric(_) => {
            shown.starts_with(|it: char| it.is_ascii_digit()) && shown.contains(['.', 'e', 'E'])
        }
        _ => false,
    };
    if is_bare { shown } else { format!("'{}'", shown.replace('\'', "''")) }
}

/// One end of a range.
pub fn edges(partitioning: &Partitioning, edges: &[Edge]) -> String {
    let one = |(edge, key): (&Edge, &PartitionKey)| match edge {
        Edge::Min => "MINVALUE".to_owned(),
        Edge::Max => "MAXVALUE".to_owned(),
        Edge::Value(stored) => value(&written_edge(key, stored), key.ty),
    };
    let all: Vec<String> = edges.iter().zip(&partitioning.keys).map(one).collect();
    format!("({})", all.join(", "))
}

/// The value in the bound of a range partition, as its user wrote it.
pub(super) fn written_edge(key: &PartitionKey, stored: &Datum) -> Datum {
    if key.language.is_some() { orrery_expr::functions::collations::original(stored) } else { stored.clone() }
}

/// A partition's bound as text; `None` for a table that is none.
pub fn bound_text(catalog: &Catalog, table: &Table) -> Option<String> {
    let bound = table.inheritance.bound.as_ref()?;
    let partitioning = catalog.partition_parent(table)?.inheritance.partitioning.as_ref()?;
    Some(match bound {
        Bound::Default => "DEFAULT".to_owned(),
        Bound::List(values) => {
            let key = &partitioning.keys[0];
            let all = Vec::from_iter(values.iter().map(|stored| value(&written_edge(key, stored), key.ty)));
            format!("FOR VALUES IN ({})", all.join(", "))
        }
        Bound::Range(from, to) => {
            format!("FOR VALUES FROM {} TO {}", edges(partitioning, from), edges(partitioning, to))
        }
        Bound::Hash(modulus, remainder) => {
            format!("FOR VALUES WITH (modulus {modulus}, remainder {remainder})")
        }
    })
}
