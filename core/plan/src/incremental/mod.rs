//! Incremental view maintenance: takes a query apart so that its result can follow the changes of its tables.
//!
//! A query has a *core* of scans, filters, projections, inner joins and UNION ALL. The core's rows fall into groups, by GROUP BY or else by
//! all their values. The *finish* computes a row of the result from each group. [`delta`] plans the changes of the core.

mod delta;

pub use delta::DeltaPlan;

use crate::logical::{ColumnId, ColumnInfo, Logical, LogicalKey, Query};
use crate::optimize::{self, Input};
use crate::{Field, JoinKind, Plan, ROW_KEY};
use orrery_base::hash::hash64;
use orrery_base::{Error, Result, TreeId};
use orrery_expr::{AggregateCall, Expr};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateKind {
    Count,
    Sum,
    Avg,
    /// Also `first` and `last`: the first argument of the row whose last argument is least, or greatest.
    Min,
    Max,
}

/// It skips the rows whose last argument is NULL.
pub struct Aggregate {
    pub kind: AggregateKind,
    /// The places of its first and its last argument in a row of the core.
    pub args: [usize; 2],
    /// For each of those that is a rank, the type of the value that was ranked.
    pub ranked: [Option<SqlType>; 2],
    pub ty: SqlType,
}

/// See the module.
pub struct IncrementalQuery {
    input: Input,
    core: Logical,
    /// The keys, then the aggregates' arguments.
    core_output: Vec<ColumnId>,
    pub core_types: Vec<SqlType>,
    pub key_count: usize,
    pub aggregates: Vec<Aggregate>,
    /// If not, a group stands for as many equal rows as it counts.
    pub is_grouped: bool,
    /// Reads working table 0: keys, aggregates, and a number. Gives the result's columns, those of `order`, and that number.
    pub finish: Arc<Plan>,
    pub fields: Vec<Field>,
    pub order: Vec<LogicalKey>,
    /// The key that is `time_bucket` of a hypertable's time, and that column.
    pub bucket: Option<(usize, ColumnId)>,
    /// Differs when the same text is bound to other expressions, as after a change of an enum.
    pub fingerprint: u64,
    /// For each table, the ordinals of the columns that the core depends on.
    read_columns: BTreeMap<TreeId, Vec<usize>>,
    delta_plans: Mutex<BTreeMap<Vec<ColumnId>, DeltaPlan>>,
    size_magnitudes: std::sync::atomic::AtomicU32,
}

/// 0A000
pub fn unmaintainable(what: &str) -> Error {
    Error::unsupported(format!("{what} in an incrementally maintained view"))
        .with_hint("It may have filters, inner joins, GROUP BY, and count, sum, avg, min and max.")
}

impl IncrementalQuery {
    /// The caller has checked that the expressions depend on nothing but rows. Errors: 0A000.
    pub fn new(mut input: Input, Query { mut root, mut output, fields }: Query) -> Result<IncrementalQuery> {
        input.governor = Arc::default();
        let (fingerprint, order) = (fingerprint(&root, 0), take_order(&mut root));
        output.extend(order.iter().map(|it| it.column));
        let (is_grouped, columns) = (grouping(&mut root).is_some(), &mut input.statement.columns);
        let place = match grouping(&mut root) {
            Some(place) => place,
            None => &mut root,
        };
        let (rows, mut keys, calls) = match std::mem::replace(place, Logical::one_row()) {
            Logical::Aggregate { input, groups, aggregates } => (*input, groups, aggregates),
            Logical::Distinct { input, columns: keys } => (*input, as_keys(columns, keys), Vec::new()),
            rows => (rows, as_keys(columns, output.clone()), Vec::new()),
        };
        check_core(&rows)?;
        let number = new_column(columns, SqlType::Int8);
        let spellings = if is_grouped { take_spellings(&mut keys, columns) } else { Vec::new() };
        let results = calls.iter().map(|it| it.0).chain(spellings.iter().map(|it| it.0));
        let finished = Vec::from_iter(keys.iter().map(|it| it.0).chain(results).chain([number]));
        *place = Logical::Working { working: 0, columns: finished.clone() };
        output.push(number);

        let mut exprs = Vec::from_iter(keys.into_iter().map(|it| it.1));
        let (key_count, bucket) = (
            exprs.len(),
            exprs.iter().enumerate().find_map(|(at, it)| Some((at, bucketed_time(&input, it)?))),
        );
        let aggregates = calls.into_iter().map(|it| aggregate(it.1, &mut exprs));
        let aggregates = aggregates.chain(spellings.into_iter().map(|it| Ok(it.1))).collect::<Result<_>>()?;
        let core_types = exprs.iter().map(Expr::ty).collect();
        let exprs = Vec::from_iter(
            exprs.into_iter().map(|it| (new_column(&mut input.statement.columns, it.ty()), it)),
        );
        let core_output = exprs.iter().map(|it| it.0).collect();
        let core = Logical::Extend { input: Box::new(rows), exprs };
        let finish = plan(without_origins(input.clone(), &finished), root, output)?;
        let (mut read_columns, delta_plans, size_magnitudes) = Default::default();
        find_read_columns(&core, &mut BTreeSet::new(), &mut read_columns);
        Ok(IncrementalQuery {
            input,
            core,
            core_output,
            core_types,
            key_count,
            aggregates,
            is_grouped,
            finish,
            fields,
            order,
            bucket,
            fingerprint,
            read_columns,
            delta_plans,
            size_magnitudes,
        })
    }

    /// The tables that it reads, partitions too.
    pub fn tables(&self) -> &[Arc<Table>] {
        &self.input.statement.tables
    }

    /// The ordinals of a table's columns that can change the result.
    pub fn read_columns(&self, table: TreeId) -> &[usize] {
        self.read_columns.get(&table).map_or(&[], Vec::as_slice)
    }

    /// Whether it has no join, so that changes can be applied a few at a time.
    pub fn is_linear(&self) -> bool {
        fn has_join(node: &Logical) -> bool {
            matches!(node, Logical::Join { .. }) || node.inputs().into_iter().any(has_join)
        }
        !has_join(&self.core)
    }

    /// How many of the relations that it joins are hypertables.
    pub fn hypertable_count(&self) -> usize {
        let (statement, mut unvisited, mut count) = (&self.input.statement, vec![&self.core], 0);
        while let Some(node) = unvisited.pop() {
            let is_relation = matches!(node, Logical::Append { .. }) || node.inputs().is_empty();
            let origin = node.columns().first().and_then(|id| statement.columns[*id].origin);
            if is_relation && origin.is_some_and(|it| statement.tables[it.0].is_hypertable()) {
                count += 1;
            } else {
                unvisited.extend(node.inputs());
            }
        }
        count
    }

    /// An aggregate without GROUP BY has a row even of no rows.
    pub fn has_single_group(&self) -> bool {
        self.is_grouped && self.key_count == 0
    }

    /// Plans the rows of the core: all of them, or at least those of some groups.
    pub fn plan_core(&self, groups: Option<&[&[Datum]]>) -> Result<Arc<Plan>> {
        let mut root = self.core.clone();
        let predicates = groups.map_or_else(Vec::new, |it| self.conditions_for(it));
        if !predicates.is_empty() {
            root = Logical::Filter { input: Box::new(root), predicates };
        }
        plan(self.input.clone(), root, self.core_output.clone())
    }

    /// Plans the rows of the core that come from some chunks of its one hypertable.
    pub fn plan_core_of_chunks(&self, chunks: &BTreeSet<TreeId>) -> Result<Arc<Plan>> {
        fn scans_any(node: &Logical, chunks: &BTreeSet<TreeId>) -> bool {
            matches!(node, Logical::Scan { table, .. } if chunks.contains(&table.id))
                || node.inputs().into_iter().any(|it| scans_any(it, chunks))
        }
        fn restrict(node: &mut Logical, chunks: &BTreeSet<TreeId>) {
            if scans_any(node, chunks)
                && let Logical::Append { inputs, partitions, .. } = node
            {
                inputs.retain(|it| scans_any(&it.0, chunks));
                *partitions = None;
            }
            node.inputs_mut().into_iter().for_each(|it| restrict(it, chunks));
        }
        let mut root = self.core.clone();
        if scans_any(&root, chunks) {
            restrict(&mut root, chunks);
        } else {
            root = Logical::no_row(self.core_output.clone());
        }
        plan(self.input.clone(), root, self.core_output.clone())
    }

    /// They let the planner use indexes and skip chunks.
    fn conditions_for(&self, groups: &[&[Datum]]) -> Vec<Expr> {
        use SqlType::{Date, Int2, Int4, Int8, Text, Timestamp, Timestamptz, Uuid, Varchar};
        let mut conditions = Vec::new();
        for (at, &ty) in self.core_types[..self.key_count].iter().enumerate() {
            let mut list = Vec::from_iter(groups.iter().map(|it| it[at].clone()));
            if list.iter().any(Datum::is_null)
                || !matches!(
                    ty,
                    Date | Int2 | Int4 | Int8 | Text | Timestamp | Timestamptz | Uuid | Varchar(_)
                )
            {
                continue;
            }
            list.sort_by(Datum::order);
            list.dedup_by(|a, b| a.identical(b));
            let at_least = orrery_expr::functions::scalars(">=").iter().find(|it| it.args == [ty, ty]);
            if let (Some((_, id)), Some(function), Some(first)) =
                (self.bucket.filter(|it| it.0 == at), at_least, list.first())
                && self.input.statement.columns[id].ty == ty
            {
                let args = vec![Expr::Column { id, ty }, Expr::Literal { value: first.clone(), ty }];
                conditions.push(Expr::Call { function, args, ty: SqlType::Bool, position: 0 });
            }
            conditions
                .push(Expr::InList { input: Box::new(Expr::Column { id: self.core_output[at], ty }), list });
        }
        conditions
    }
}

fn plan(input: Input, root: Logical, output: Vec<ColumnId>) -> Result<Arc<Plan>> {
    let fields =
        output.iter().map(|it| Field { name: String::new(), ty: input.statement.columns[*it].ty }).collect();
    optimize::plan(Input { governor: Arc::default(), ..input }, Query { root, output, fields })
}

/// For columns that now come from a working table, of which no statistics, key or index tells anything.
fn without_origins(mut input: Input, columns: &[ColumnId]) -> Input {
    columns.iter().for_each(|id| input.statement.columns[*id].origin = None);
    input.statement.hidden.retain(|it| it.1.columns_all(|id| !columns.contains(&id)));
    input
}

fn new_column(columns: &mut Vec<ColumnInfo>, ty: SqlType) -> ColumnId {
    columns.push(ColumnInfo::computed(ty));
    columns.len() - 1
}

fn as_keys(columns: &[ColumnInfo], mut ids: Vec<ColumnId>) -> Vec<(ColumnId, Expr)> {
    ids.sort_unstable();
    ids.dedup();
    ids.into_iter().map(|id| (id, Expr::Column { id, ty: columns[id].ty })).collect()
}

/// Equal values may differ in their text, as 1.0 and 1.00 do, and a group must show one that a present row has. So the finish gets such a key
/// from an aggregate, which is returned with the key's column.
fn take_spellings(
    keys: &mut [(ColumnId, Expr)],
    columns: &mut Vec<ColumnInfo>,
) -> Vec<(ColumnId, Aggregate)> {
    use SqlType::{
        Bool, Bytea, Date, Decimal, Int2, Int4, Int8, Text, Timestamp, Timestamptz, Uuid, Varchar,
    };
    let mut spellings = Vec::new();
    for (at, (id, key)) in keys.iter_mut().enumerate() {
        match key.ty() {
            Bool | Int2 | Int4 | Int8 | Decimal { .. } | Date | Timestamp | Timestamptz => {}
            Text | Varchar(_) | Bytea | Uuid => {}
            ty => spellings.push((
                std::mem::replace(id, new_column(columns, ty)),
                Aggregate { kind: AggregateKind::Min, args: [at, at], ranked: [None; 2], ty },
            )),
        }
    }
    spellings
}

/// `used` has the columns that the nodes above read.
fn find_read_columns(
    node: &Logical,
    used: &mut BTreeSet<ColumnId>,
    found: &mut BTreeMap<TreeId, Vec<usize>>,
) {
    for expr in node.exprs() {
        expr.columns_all(|id| {
            used.insert(id);
            true
        });
    }
    match node {
        Logical::Append { inputs, columns, .. } => {
            let pairs = inputs.iter().flat_map(|it| columns.iter().zip(&it.1));
            let given = Vec::from_iter(pairs.filter(|it| used.contains(it.0)).map(|it| *it.1));
            used.extend(given);
        }
        Logical::Scan { table, columns } => {
            let ordinals = found.entry(table.id).or_default();
            let read = columns.iter().filter(|it| used.contains(&it.1) && !table.columns[it.0].hidden);
            ordinals.extend(read.map(|it| it.0));
            ordinals.sort_unstable();
            ordinals.dedup();
        }
        _ => {}
    }
    node.inputs().into_iter().for_each(|it| find_read_columns(it, used, found));
}

/// Removes the sorts at the top, and returns the keys of the last.
fn take_order(node: &mut Logical) -> Vec<LogicalKey> {
    match node {
        Logical::Sort { input, keys } => {
            let keys = std::mem::take(keys);
            *node = std::mem::replace(input, Logical::one_row());
            take_order(node);
            keys
        }
        Logical::Filter { input, .. } | Logical::Extend { input, .. } => take_order(input),
        _ => Vec::new(),
    }
}

fn grouping(node: &mut Logical) -> Option<&mut Logical> {
    match node {
        Logical::Aggregate { .. } | Logical::Distinct { .. } => Some(node),
        Logical::Filter { input, .. } | Logical::Extend { input, .. } => grouping(input),
        _ => None,
    }
}

fn check_core(node: &Logical) -> Result<()> {
    Err(unmaintainable(match node {
        Logical::Scan { table, .. } if table.is_maintained() => "another maintained view",
        Logical::Scan { columns, .. } if columns.is_empty() => "a table without columns",
        Logical::Scan { columns, .. } if columns.iter().any(|it| it.0 == ROW_KEY) => {
            "a system column or TABLESAMPLE"
        }
        Logical::Scan { .. }
        | Logical::Values { .. }
        | Logical::Filter { .. }
        | Logical::Extend { .. }
        | Logical::Append { .. }
        | Logical::Join { kind: JoinKind::Inner, .. }
        | Logical::Limit { limit: None, offset: None, .. } => {
            return node.inputs().into_iter().try_for_each(check_core);
        }
        Logical::Join { .. } => "an outer join",
        Logical::Apply { .. } | Logical::Series { .. } => "LATERAL or a set-returning function",
        Logical::VirtualScan { .. } => "a relation that is no table",
        Logical::Aggregate { .. } | Logical::Distinct { .. } | Logical::Sort { .. } => {
            "nested grouping or sorting"
        }
        Logical::Window { .. } => "a window function or DISTINCT ON",
        Logical::Recursive { .. } | Logical::With { .. } | Logical::Working { .. } => {
            "a recursive or materialized WITH query"
        }
        Logical::LockRows { .. } => "FOR UPDATE",
        Logical::Limit { .. } => "LIMIT or OFFSET",
    }))
}

/// Adds the call's arguments to `exprs`.
fn aggregate(mut call: AggregateCall, exprs: &mut Vec<Expr>) -> Result<Aggregate> {
    let kind = match call.function.name {
        _ if call.distinct => return Err(unmaintainable("an aggregate with DISTINCT")),
        _ if call.ty.is_vector() => return Err(unmaintainable("an aggregate of vectors")),
        "count" => AggregateKind::Count,
        "sum" => AggregateKind::Sum,
        "avg" => AggregateKind::Avg,
        "min" | "first" | "bool_and" | "every" => AggregateKind::Min,
        "max" | "last" | "bool_or" => AggregateKind::Max,
        other => return Err(unmaintainable(&format!("the aggregate {other}"))),
    };
    if call.args.is_empty() {
        call.args.push(Expr::bool(true));
    }
    let ranked = [call.args.first(), call.args.last()].map(|arg| match arg {
        Some(Expr::Call { function, args, .. })
            if std::ptr::eq(*function, &orrery_expr::functions::enums::RANK) =>
        {
            Some(args[0].ty())
        }
        _ => None,
    });
    let first = exprs.len();
    exprs.extend(call.args.into_iter().map(|arg| match (call.filter.clone(), arg.ty()) {
        (Some(filter), ty) => Expr::Case {
            branches: vec![(filter, arg)],
            otherwise: Box::new(Expr::Literal { value: Datum::Null, ty }),
            ty,
        },
        (None, _) => arg,
    }));
    Ok(Aggregate { kind, args: [first, exprs.len() - 1], ranked, ty: call.ty })
}

fn bucketed_time(input: &Input, key: &Expr) -> Option<ColumnId> {
    let Expr::Call { function, args, .. } = key else { return None };
    let id = match args.get(1).filter(|_| function.name == "time_bucket")? {
        Expr::Column { id, .. } => *id,
        Expr::Cast { input, ty, .. }
            if let (Expr::Column { id, .. }, SqlType::Int4 | SqlType::Int8) = (&**input, ty) =>
        {
            *id
        }
        _ => return None,
    };
    let (occurrence, ordinal) = input.statement.columns[id].origin?;
    let table = &input.statement.tables[occurrence];
    (table.is_hypertable() && table.time_column().ok() == Some(ordinal)).then_some(id)
}

/// Partitions come and go without changing it.
fn fingerprint(node: &Logical, mut hash: u64) -> u64 {
    if matches!(node, Logical::Append { partitions: Some(_), .. }) {
        return hash;
    }
    for expr in node.exprs() {
        expr.any(&mut |it| {
            let mut bytes = Vec::new();
            match it {
                Expr::Literal { value, .. } => orrery_types::value_bytes::write_datum(&mut bytes, value),
                Expr::Call { function, .. } => bytes.extend(function.name.bytes()),
                _ => {}
            }
            hash = hash64(hash, &bytes);
            false
        });
    }
    node.inputs().into_iter().fold(hash, |hash, it| fingerprint(it, hash))
}
