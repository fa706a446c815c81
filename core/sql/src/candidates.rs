//! Indexes that might serve what a statement asks of a table, and catalogs that have them without entries: under those the planner says
//! what each would be worth. Nothing that is planned under such a catalog is ever run.
//!
//! A candidate is the text of its CREATE INDEX, and is bound as a user's would be: what cannot be an index drops out there.

use crate::bind::{self, BindSettings, Bound, as_made};
use crate::ddl::Ddl;
use crate::explain::print;
use orrery_base::hash::hash64;
use orrery_expr::Expr;
use orrery_expr::functions::Operator;
use orrery_expr::functions::text_search::{UNLIMITED_VECTOR, has_unlimited_form};
use orrery_expr::gin::OperatorClass;
use orrery_plan::{Demand, Search};
use orrery_types::SqlType;
use orrery_types::catalog::DISTANCES;
use orrery_types::catalog::{Catalog, Index, IndexKind, IndexOrigin, Table, full_name};
use orrery_types::names::{self, quoted};
use std::borrow::Cow;
use std::sync::Arc;

/// Columns of equalities in one key, at most, and those that are added to cover a statement.
const EQUAL_COUNT_MAX: usize = 3;
const COVERED_COUNT_MAX: usize = 3;
/// Longer keys make a poor index.
const KEY_BYTES_MAX: f64 = 200.0;
/// What an entry takes beside its key: slot, head, and the row's key twice.
const ENTRY_BYTES: f64 = 44.0;
/// What a term of an inverted index takes for each row that has it.
const POSTING_BYTES: f64 = 6.0;
/// Functions that give a value for all arguments.
const TOTAL_FUNCTIONS: [&str; 10] =
    ["lower", "upper", "btrim", "ltrim", "rtrim", "length", "md5", "left", "->>", "->"];

/// An index that could be made.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub table: Arc<Table>,
    /// The same for the same definition.
    pub name: String,
    /// From `ON` on.
    pub definition: String,
    /// Its predicate, or else its first key: only a demand that has it among its [`entrances`] is served.
    pub entrance: String,
    /// Ordinals of the columns that its entries depend on.
    pub columns: Vec<usize>,
    /// The entries that one row of the table has, on average.
    pub entries_per_row: f64,
    pub bytes: u64,
    /// Computing its entry fails for no row: else making it could make somebody's INSERT fail.
    pub is_total: bool,
    /// A vector index, with which results change.
    pub is_approximate: bool,
}

/// A key over the table's columns by ordinal, and whether it descends.
type Key = (Expr, bool);

/// Those for one demand. Its rare predicates must be so in all runs of the statement.
pub fn candidates(catalog: &Catalog, demand: &Demand) -> Vec<Candidate> {
    let table = &demand.table;
    let column = |ordinal: usize| Expr::Column { id: ordinal, ty: table.columns[ordinal].ty };
    let ascending = |expr: &Expr| (expr.clone(), false);
    let equal: Vec<Key> = demand.equal.iter().take(EQUAL_COUNT_MAX).map(ascending).collect();
    // An index is read backwards as well: only who differs from the first descends.
    let order = demand.order.iter().map(|it| (column(it.0), it.1 != demand.order[0].1)).collect();
    let tails: Vec<Vec<Key>> =
        demand.ranges.iter().take(2).map(|it| vec![ascending(it)]).chain([order, Vec::new()]).collect();

    let mut own: Vec<Vec<Key>> = equal.iter().map(|it| vec![it.clone()]).collect();
    own.extend(tails.iter().map(|tail| followed(&equal, tail)));
    own.extend(demand.ranges.iter().take(2).map(|it| vec![ascending(it)]));
    let read: Vec<Key> = demand.read.iter().map(|it| (column(*it), false)).collect();
    let covering = own.iter().filter(|it| !it.is_empty()).map(|keys| (keys.len(), followed(keys, &read)));
    let covering: Vec<Vec<Key>> =
        covering.filter(|it| it.1.len() <= it.0 + COVERED_COUNT_MAX).map(|it| it.1).collect();

    let joined: Vec<Key> = demand.joined.iter().map(|it| (column(*it), false)).collect();
    let by_join = joined
        .iter()
        .map(std::slice::from_ref)
        .flat_map(|key| [key.to_vec(), followed(key, &equal), followed(key, &joined)]);
    let whole = own.iter().cloned().chain(covering).chain(by_join).map(|keys| (keys, None));

    let partial = demand.rare.iter().flat_map(|rare| {
        let is_free = |key: &&Key| rare.0.columns_all(|id| key.0.columns_all(|own| own != id));
        let any = table.primary_key.first().or(demand.read.first()).map(|it| (column(*it), false));
        let rest = own.iter().map(move |keys| keys.iter().filter(is_free).cloned().collect::<Vec<Key>>());
        rest.map(move |keys| (if keys.is_empty() { any.iter().cloned().collect() } else { keys }, Some(rare)))
    });
    let ordered = whole.chain(partial).filter_map(|(keys, rare)| candidate(catalog, table, &keys, rare));
    let searched = demand.searches.iter().filter_map(|search| search_candidate(catalog, table, search));
    let mut all = Vec::from_iter(vector_candidate(catalog, demand));
    for found in ordered.chain(searched) {
        if all.iter().all(|it| it.name != found.name) {
            all.push(found);
        }
    }
    all
}

/// The texts of the keys and predicates by which a demand could enter an index.
pub fn entrances(demand: &Demand) -> Vec<String> {
    let names = column_names(&demand.table);
    let columns = demand
        .joined
        .iter()
        .chain(demand.order.first().map(|it| &it.0))
        .chain(demand.nearest.iter().map(|it| &it.0))
        .map(|it| names[*it].clone());
    let exprs = demand.equal.iter().chain(&demand.ranges).chain(demand.rare.iter().map(|it| &it.0));
    let exprs = exprs.chain(demand.searches.iter().map(|search| &search.key));
    exprs.map(|it| key_text(it, &names)).chain(columns).collect()
}

/// Whether `pg_catalog` leaves it out, so that tools which compare a model with the database find no difference.
pub fn is_hidden(catalog: &Catalog, index: &Index) -> bool {
    !catalog.viewer.sees_automatic_indexes && index.is_automatic()
}

/// The catalog that the relations of `pg_catalog` list.
pub(crate) fn without_hidden(catalog: &Catalog) -> Cow<'_, Catalog> {
    let mut shown = Cow::Borrowed(catalog);
    for table in catalog.tables_with_automatic_indexes().filter(|_| !catalog.viewer.sees_automatic_indexes) {
        let mut table = Table::clone(table);
        table.indexes.retain(|it| !is_hidden(catalog, it));
        shown.to_mut().insert_table(table);
    }
    shown
}

impl Candidate {
    /// What makes it, as the advisor shows it.
    pub fn statement(&self) -> String {
        format!("CREATE INDEX {} {}", quoted(&self.name), self.definition)
    }

    /// What makes it as self-tuning's own, beside writers.
    pub fn online_statement(&self) -> String {
        format!("CREATE INDEX {} CONCURRENTLY {} {}", IndexOrigin::HINT, quoted(&self.name), self.definition)
    }

    /// The catalog as if it had been made; `None` if it cannot be.
    pub fn added_to(&self, catalog: &Catalog) -> Option<Catalog> {
        let parsed = orrery_parse::statements(&self.statement()).ok()?.pop()?;
        let bound = bind::bind(&parsed, catalog, &[], BindSettings::default()).ok()?;
        let Bound::Ddl(Ddl::CreateIndex(made)) = bound else { return None };
        let [(table, new)] = made.as_slice() else { return None };
        let (mut table, index) = as_made(table, new);
        table.indexes.push(index);
        Some(with_table(catalog, table))
    }
}

/// The catalog as if a table's index of this place were not there.
pub fn without_index(catalog: &Catalog, table: &Table, place: usize) -> Catalog {
    let mut table = table.clone();
    table.indexes.remove(place);
    with_table(catalog, table)
}

fn with_table(catalog: &Catalog, table: Table) -> Catalog {
    let mut catalog = catalog.clone();
    catalog.tables.insert(table.name.clone(), Arc::new(table));
    catalog
}

/// The keys, then those of `more` that are none of them.
fn followed(keys: &[Key], more: &[Key]) -> Vec<Key> {
    let is_new = |key: &&Key| keys.iter().all(|it| !it.0.same(&key.0));
    keys.iter().chain(more.iter().filter(is_new)).cloned().collect()
}

fn candidate(
    catalog: &Catalog,
    table: &Arc<Table>,
    keys: &[Key],
    rare: Option<&(Expr, f64)>,
) -> Option<Candidate> {
    let names = column_names(table);
    let entrance = key_text(rare.map_or(&keys.first()?.0, |it| &it.0), &names);
    let key_bytes: f64 = keys.iter().map(|it| bytes_of(&it.0, table)).sum();
    // A narrow copy of the table, in the same order, would be read a little faster, and is not worth a tree.
    let is_of_key =
        |(key, ordinal): (&Key, &usize)| matches!(key, (Expr::Column { id, .. }, false) if id == ordinal);
    let is_primary = !table.primary_key.is_empty() && keys.iter().zip(&table.primary_key).all(is_of_key);
    if key_bytes > KEY_BYTES_MAX || is_primary && rare.is_none() {
        return None;
    }
    let texts =
        keys.iter().map(|(key, descending)| key_text(key, &names) + if *descending { " DESC" } else { "" });
    let predicate = rare.map_or(String::new(), |it| format!(" WHERE {}", print(&it.0, &names)));
    let texts = texts.collect::<Vec<_>>().join(", ");
    let definition = format!("ON {} ({texts}){predicate}", full_name(catalog, &table.name));
    let exprs = Vec::from_iter(keys.iter().map(|it| &it.0).chain(rare.map(|it| &it.0)));
    Some(named(table, (definition, entrance), &exprs, rare.map_or(1.0, |it| it.1), key_bytes + ENTRY_BYTES))
}

/// The B-tree that finds the rows which refer to a key by these columns.
pub fn referrer_candidate(catalog: &Catalog, table: &Arc<Table>, columns: &[usize]) -> Option<Candidate> {
    let key = |&ordinal: &usize| (Expr::Column { id: ordinal, ty: table.columns[ordinal].ty }, false);
    candidate(catalog, table, &Vec::from_iter(columns.iter().map(key)), None)
}

/// GIN for a key that has parts, GiST for one that has an extent.
fn search_candidate(catalog: &Catalog, table: &Arc<Table>, search: &Search) -> Option<Candidate> {
    let Search { key, operator, value_type } = search;
    let answers = |class: OperatorClass| class.supports(operator, *value_type);
    // The third figure is the bytes of the key's columns that give one term, about.
    let (method, class, term_bytes) = match (key.ty(), OperatorClass::of_gist(key.ty())) {
        (SqlType::Jsonb, _) if answers(OperatorClass::JsonbPath) => ("gin", " jsonb_path_ops", 24.0),
        (SqlType::Jsonb, _) if answers(OperatorClass::Jsonb) => ("gin", "", 12.0),
        (SqlType::Text | SqlType::Varchar(_), _) if answers(OperatorClass::Trigram) => {
            ("gin", " gin_trgm_ops", 1.0)
        }
        (_, class) if !answers(class) => return None,
        (_, OperatorClass::Array | OperatorClass::Tsvector | OperatorClass::Hstore) => ("gin", "", 10.0),
        _ => ("gist", "", f64::INFINITY),
    };
    let mut key_bytes = 0.0;
    key.each_column(&mut |ordinal| key_bytes += bytes_of(&Expr::Column { id: ordinal, ty: key.ty() }, table));
    let entrance = key_text(key, &column_names(table));
    let definition = format!("ON {} USING {method} ({entrance}{class})", full_name(catalog, &table.name));
    let term_count = (key_bytes / term_bytes).max(1.0);
    Some(named(table, (definition, entrance), &[key], term_count, POSTING_BYTES + ENTRY_BYTES / term_count))
}

/// `exprs`: its keys and its predicate.
fn named(
    table: &Arc<Table>,
    (definition, entrance): (String, String),
    exprs: &[&Expr],
    entries_per_row: f64,
    entry_bytes: f64,
) -> Candidate {
    let mut columns = Vec::new();
    for expr in exprs {
        expr.each_column(&mut |id| columns.extend((!columns.contains(&id)).then_some(id)));
    }
    let words =
        std::iter::once(names::last(&table.name)).chain(columns.iter().map(|it| &*table.columns[*it].name));
    let words = words.collect::<Vec<_>>().join("_");
    Candidate {
        table: table.clone(),
        name: format!("{}_orrery_{:04x}", names::cut(&words, 50), hash64(0, definition.as_bytes()) >> 48),
        definition,
        entrance,
        columns,
        entries_per_row,
        bytes: (table.assumed_rows() as f64 * entries_per_row * entry_bytes) as u64,
        is_total: exprs.iter().all(|expr| !expr.any(&mut may_raise)),
        is_approximate: false,
    }
}

/// An inverted file where there is a class for it, since that costs least to build and keep.
fn vector_candidate(catalog: &Catalog, Demand { table, nearest, .. }: &Demand) -> Option<Candidate> {
    let (ordinal, operator) = (*nearest)?;
    let (column, word) = (&table.columns[ordinal], DISTANCES.iter().find(|it| it.0 == operator)?.1);
    let (type_name, entrance) = (column.ty.vector().map_or("bit", |it| it.0.name()), quoted(&column.name));
    let method =
        if type_name == "sparsevec" || matches!(word, "l1" | "jaccard") { "hnsw" } else { "ivfflat" };
    let vector_bytes = bytes_of(&Expr::Column { id: ordinal, ty: column.ty }, table);
    let entry_bytes = ENTRY_BYTES + if method == "hnsw" { vector_bytes } else { vector_bytes / 16.0 };
    Some(Candidate {
        table: table.clone(),
        name: format!(
            "{}_{word}_idx",
            names::cut(&format!("{}_{}", names::last(&table.name), column.name), 50)
        ),
        definition: format!(
            "ON {} USING {method} ({entrance} {type_name}_{word}_ops)",
            full_name(catalog, &table.name)
        ),
        entrance,
        columns: vec![ordinal],
        entries_per_row: 1.0,
        bytes: (table.assumed_rows() as f64 * entry_bytes) as u64,
        is_total: true,
        is_approximate: true,
    })
}

fn column_names(table: &Table) -> Vec<String> {
    table.columns.iter().map(|column| quoted(&column.name)).collect()
}

fn key_text(key: &Expr, names: &[String]) -> String {
    match (key, print(key, names)) {
        (Expr::Column { .. } | Expr::Call { .. }, text) => text,
        (_, text) => format!("({text})"),
    }
}

/// Of an expression: as those of the columns that it reads.
fn bytes_of(key: &Expr, table: &Table) -> f64 {
    let mut bytes = 0.0;
    key.each_column(&mut |ordinal| {
        let statistics = table.statistics.as_ref().and_then(|it| it.columns.get(ordinal));
        bytes += 1.0 + statistics.map_or(16.0, |it| it.mean_width_bytes);
    });
    if matches!(key, Expr::Column { .. }) { bytes } else { bytes.min(40.0) }
}

/// Whether no row can fail to get its entry. Only such an index may be automatic, so that self-tuning never fails a write.
pub fn takes_every_row(catalog: &Catalog, table: &Arc<Table>, index: &Index) -> bool {
    let is_own = |ordinal: usize| {
        table.columns[ordinal].hidden && index.columns.iter().any(|key| key.ordinal == ordinal)
    };
    let is_total = |(ordinal, expr): &(usize, Expr)| !is_own(*ordinal) || !expr.any(&mut may_raise);
    !index.unique
        && (index.kind.is_ordered() || matches!(index.kind, IndexKind::Gin | IndexKind::Gist))
        && bind::Alter::new(catalog, table).generated().is_ok_and(|all| all.iter().all(is_total))
}

/// Whether an index has just the name that its candidate would have, with the checksum of its definition. That is how exports from
/// before format 10 say that it is automatic.
pub fn is_named_as_candidate(catalog: &Catalog, table: &Arc<Table>, index: &Index) -> bool {
    let Ok(generated) = bind::Alter::new(catalog, table).generated() else { return false };
    let mut keys = Vec::from_iter(index.columns.iter().map(|key| {
        let column = &table.columns[key.ordinal];
        let value = match generated.iter().find(|(ordinal, _)| *ordinal == key.ordinal && column.hidden) {
            Some((_, expr)) => expr.clone(),
            None => Expr::Column { id: key.ordinal, ty: column.ty },
        };
        (value, key.descending)
    }));
    let rare = match keys.pop_if(|_| index.predicate.is_some()) {
        Some((Expr::Case { mut branches, .. }, _)) => branches.pop().map(|(predicate, _)| (predicate, 1.0)),
        _ => None,
    };
    candidate(catalog, table, &keys, rare.as_ref()).is_some_and(|own| own.name == names::last(&index.name))
}

/// Makes the key of an automatic index take values that are too long for its type.
pub(crate) fn lift_limits(key: &mut Expr) {
    if let Expr::Call { function, .. } = key
        && has_unlimited_form(function)
    {
        *function = &UNLIMITED_VECTOR;
    }
    key.children_mut(lift_limits);
}

/// By itself, whatever its operands do.
fn may_raise(expr: &Expr) -> bool {
    match expr {
        // A `json` value keeps escapes that no text can hold, such as \u0000, and they fail whatever reads it.
        Expr::Call { args, .. } if args.iter().any(|arg| arg.ty() == SqlType::Json) => true,
        // See `lift_limits`.
        Expr::Call { function, args, .. } if has_unlimited_form(function) => args[0].has_columns(),
        Expr::Call { function, ty: SqlType::Text, .. } if function.name == "||" => false,
        Expr::Call { function, .. } => {
            !matches!(function.operator, Some(Operator::Compare(_)))
                && !TOTAL_FUNCTIONS.contains(&function.name)
        }
        Expr::Cast { input, ty, .. } => {
            *ty != SqlType::Text && (input.ty(), *ty) != (SqlType::Timestamp, SqlType::Date)
        }
        Expr::Callee(_) => true,
        _ => false,
    }
}
