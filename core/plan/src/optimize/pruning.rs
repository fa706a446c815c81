//! Which partitions a statement needs, known before they are bound or locked. The binder first binds a table of many partitions with one
//! of them. The conditions that reach that scan become a [`KeyTest`], which names the partitions to bind in a second pass.
//!
//! Invariant PRU1: a test names every partition that may have a row for which the conditions hold. What it cannot judge stands for all.

use super::conditions::equals_any;
use super::parameters::is_computable;
use super::partitions::value_of;
use super::{rules, simplify};
use crate::catalog_rows::CatalogRows;
use crate::logical::{ColumnId, Logical, PartitionedScan};
use crate::virtual_table::VirtualTable;
use orrery_expr::functions::EvalContext;
use orrery_expr::functions::cast::cast_datum;
use orrery_expr::functions::compare::Comparison;
use orrery_expr::functions::partitions::{Directory, RangeEnd};
use orrery_expr::{Expr, eval};
use orrery_types::SqlType;
use orrery_types::datum::Datum;
use std::collections::BTreeMap;
use std::sync::Arc;

/// While conditions are moved down, scans of partitions stand as working tables from this number on.
const FIRST_PLACEHOLDER: usize = 7 << 29;
/// An INSERT of more rows locks all partitions, which costs little beside its rows.
const INSERTED_ROW_COUNT_MAX: usize = 256;

/// The ids of the partitions to bind, ascending, by the id of their table. A table that is not named is bound whole.
pub type PartitionChoice = BTreeMap<u32, Vec<u32>>;

/// What the binder does with tables of many partitions.
#[derive(Clone, Default)]
pub enum PartitionRequest {
    /// It leaves out those that the statement's literals rule out.
    #[default]
    ByLiterals,
    /// The same, but if the values of a run could rule out more, it gives a plan that must not run, and [`PartitionTests`].
    Deferred,
    Only(Arc<PartitionChoice>),
}

/// A scan that the binder can narrow.
#[derive(Clone)]
pub enum NarrowedScan {
    Partitions(Arc<PartitionedScan>),
    Catalog(Arc<CatalogRows>, Vec<ColumnId>),
}

/// For each partitioned table of a statement, what all its mentions together need.
#[derive(Debug, Default)]
pub struct PartitionTests(pub BTreeMap<u32, (Arc<Directory>, Vec<KeyTest>)>);

/// What a statement says of a partition key. Its expressions have no columns, and each has the type of the key's part beside it.
#[derive(Debug)]
pub enum KeyTest {
    Unknown,
    And(Vec<KeyTest>),
    Or(Vec<KeyTest>),
    Equals(Vec<(Expr, SqlType)>),
    /// The key of a new row. If no partition has it, the whole table must say what becomes of the row.
    Inserts(Vec<(Expr, SqlType)>),
    InArray(Expr, SqlType),
    Within(RangeEnd, Expr, SqlType),
}

/// The scans of a tree that can be narrowed, each with the conditions that all of its wanted rows meet.
pub fn narrowed_scans(root: &Logical) -> Vec<(NarrowedScan, Vec<Expr>)> {
    let (mut root, mut scans, mut found) = (root.clone(), Vec::new(), Vec::new());
    put_placeholders(&mut root, &mut scans);
    // Should a rule drop a scan, it still counts, as one that needs no rows.
    found.extend(scans.iter().map(|scan| (NarrowedScan::Partitions(scan.clone()), vec![Expr::bool(false)])));
    // The optimizer's own rules move the conditions down on this copy, where they come to rest just above each placeholder.
    simplify::tree(&mut root);
    collect(&rules::push_down(root, Vec::new()), &[], &scans, &mut found);
    found
}

fn put_placeholders(node: &mut Logical, scans: &mut Vec<Arc<PartitionedScan>>) {
    if let Logical::Append { columns, partitions: Some(scan), .. } = node {
        scans.push(scan.clone());
        *node = Logical::Working { working: FIRST_PLACEHOLDER + scans.len() - 1, columns: columns.clone() };
    }
    node.inputs_mut().into_iter().for_each(|input| put_placeholders(input, scans));
}

fn collect(
    node: &Logical,
    above: &[Expr],
    scans: &[Arc<PartitionedScan>],
    found: &mut Vec<(NarrowedScan, Vec<Expr>)>,
) {
    match node {
        Logical::Filter { input, predicates } => collect(input, predicates, scans, found),
        Logical::Working { working, .. } => {
            let scan = working.checked_sub(FIRST_PLACEHOLDER).and_then(|number| scans.get(number));
            found.extend(scan.map(|scan| (NarrowedScan::Partitions(scan.clone()), above.to_vec())));
        }
        Logical::VirtualScan { source: VirtualTable::Catalog(rows), columns } => {
            found.push((NarrowedScan::Catalog(rows.clone(), columns.clone()), above.to_vec()));
        }
        _ => node.inputs().into_iter().for_each(|input| collect(input, &[], scans, found)),
    }
}

impl KeyTest {
    /// Of a scan under these conditions. The statement has `param_count` parameters.
    pub fn of_scan(scan: &PartitionedScan, predicates: &[Expr], param_count: usize) -> KeyTest {
        let Expr::Call { args, .. } = &scan.levels[0].call else { return KeyTest::Unknown };
        Reader { key: &args[2..], param_count }.conjunction(predicates)
    }

    /// Of an INSERT whose `source` gives the table's columns as `output`. `key` is over their ordinals.
    pub fn of_insert(key: &[Expr], source: &Logical, output: &[ColumnId], param_count: usize) -> KeyTest {
        let Some(rows) = constant_rows(source) else { return KeyTest::Unknown };
        let of_row = |row: &BTreeMap<ColumnId, Expr>| {
            let part = |part: &Expr| {
                let value = part.clone().replace_columns(&|ordinal| row.get(output.get(ordinal)?).cloned());
                is_computable(&value, param_count, true).then(|| (value, part.ty()))
            };
            key.iter().map(part).collect::<Option<_>>().map_or(KeyTest::Unknown, KeyTest::Inserts)
        };
        KeyTest::Or(rows.iter().map(of_row).collect())
    }

    fn needs_values(&self) -> bool {
        let is_open = |value: &Expr| !matches!(value, Expr::Literal { .. });
        match self {
            KeyTest::Unknown => false,
            KeyTest::And(parts) | KeyTest::Or(parts) => parts.iter().any(KeyTest::needs_values),
            KeyTest::Equals(parts) | KeyTest::Inserts(parts) => parts.iter().any(|(value, _)| is_open(value)),
            KeyTest::InArray(value, _) | KeyTest::Within(_, value, _) => is_open(value),
        }
    }

    /// The ids of the partitions, ascending; `None` for all. A value that cannot be computed raises its error when the plan runs.
    fn partitions(&self, directory: &Directory, run: Option<&EvalContext<'_>>) -> Option<Vec<u32>> {
        let value_of = |expr: &Expr| match expr {
            Expr::Literal { value, .. } => Some(value.clone()),
            _ => eval::constant(expr, run?).ok(),
        };
        let mut ids = match self {
            KeyTest::Unknown => return None,
            KeyTest::And(parts) => {
                let known = parts.iter().filter_map(|part| part.partitions(directory, run));
                known.reduce(|mut ids, others| {
                    ids.retain(|id| others.binary_search(id).is_ok());
                    ids
                })?
            }
            KeyTest::Or(arms) => {
                arms.iter().map(|arm| arm.partitions(directory, run)).collect::<Option<Vec<_>>>()?.concat()
            }
            KeyTest::Equals(parts) | KeyTest::Inserts(parts) => {
                let key = parts
                    .iter()
                    .map(|(value, ty)| as_key(value_of(value)?, *ty))
                    .collect::<Option<Vec<_>>>()?;
                let id = directory.of_key(&key, &Vec::from_iter(parts.iter().map(|(_, ty)| *ty))).ok()?;
                if matches!(self, KeyTest::Inserts(_)) { vec![id?] } else { Vec::from_iter(id) }
            }
            KeyTest::InArray(array, ty) => {
                let Datum::Array(array) = value_of(array)? else { return None };
                let of_item = |item: &Datum| directory.of_key(&[as_key(item.clone(), *ty)?], &[*ty]).ok();
                array.items.iter().map(of_item).collect::<Option<Vec<_>>>()?.into_iter().flatten().collect()
            }
            KeyTest::Within(end, value, ty) => match as_key(value_of(value)?, *ty)? {
                Datum::Null => Vec::new(),
                value => directory.of_range(*end, &value, *ty).ok()??,
            },
        };
        ids.sort_unstable();
        ids.dedup();
        Some(ids)
    }
}

impl PartitionTests {
    /// Whether parameters or the time could rule out partitions.
    pub fn need_values(&self) -> bool {
        self.0.values().any(|(_, tests)| tests.iter().any(KeyTest::needs_values))
    }

    /// The partitions for one run, or without a `run` for all. A table of which most are needed is bound whole, so that one plan serves.
    pub fn choose(&self, run: Option<&EvalContext<'_>>) -> PartitionChoice {
        let of_table = |(table, (directory, tests)): (&u32, &(Arc<Directory>, Vec<KeyTest>))| {
            let mut ids = tests
                .iter()
                .map(|test| test.partitions(directory, run))
                .collect::<Option<Vec<_>>>()?
                .concat();
            ids.sort_unstable();
            ids.dedup();
            (2 * ids.len() <= directory.partition_count).then_some((*table, ids))
        };
        self.0.iter().filter_map(of_table).collect()
    }
}

/// An integer of a wider type as one of the key's; `None` if it does not fit.
fn as_key(value: Datum, ty: SqlType) -> Option<Datum> {
    match is_integer(ty) && !value.is_null() {
        true => cast_datum(&value, ty, false, Default::default()).ok(),
        false => Some(value),
    }
}

fn is_integer(ty: SqlType) -> bool {
    matches!(ty, SqlType::Int2 | SqlType::Int4 | SqlType::Int8)
}

/// Whether values of the two types are equal, and ordered, as their keys are after [`as_key`].
fn is_comparable(key: SqlType, value: SqlType) -> bool {
    let is_text = |ty| matches!(ty, SqlType::Text | SqlType::Varchar(_));
    key == value || is_integer(key) && is_integer(value) || is_text(key) && is_text(value)
}

struct Reader<'a> {
    key: &'a [Expr],
    param_count: usize,
}

impl Reader<'_> {
    fn conjunction(&self, predicates: &[Expr]) -> KeyTest {
        let known = |part: &Expr| {
            let equal = |predicate| match self.compared(part, predicate) {
                Some((Comparison::Equal, value)) => Some(value.clone()),
                _ => value_of(part, predicate).filter(|value| self.is_value(value)),
            };
            Some((predicates.iter().find_map(equal)?, part.ty()))
        };
        let whole_key = self.key.iter().map(known).collect::<Option<_>>().map(KeyTest::Equals);
        KeyTest::And(
            whole_key
                .into_iter()
                .chain(predicates.iter().map(|predicate| self.condition(predicate)))
                .collect(),
        )
    }

    fn condition(&self, predicate: &Expr) -> KeyTest {
        match (predicate, self.key) {
            (Expr::Literal { value: Datum::Bool(false), .. }, _) => KeyTest::Or(Vec::new()),
            (Expr::And(parts), _) => self.conjunction(parts),
            (Expr::Or(arms), _) => {
                KeyTest::Or(arms.iter().map(|arm| self.conjunction(std::slice::from_ref(arm))).collect())
            }
            (Expr::InList { input, list }, [key]) if is_key(input, key) => {
                let equals = |value: &Datum| {
                    KeyTest::Equals(vec![(Expr::Literal { value: value.clone(), ty: input.ty() }, key.ty())])
                };
                KeyTest::Or(list.iter().map(equals).collect())
            }
            (_, [key]) if let Some((input, array)) = equals_any(predicate) => {
                let is_of_keys =
                    matches!(array.ty(), SqlType::Array(element) if is_comparable(key.ty(), element.ty()));
                match is_key(input, key) && is_of_keys && self.is_value(array) {
                    true => KeyTest::InArray(array.clone(), key.ty()),
                    false => KeyTest::Unknown,
                }
            }
            // The bounds of an expression may be those of a collation's keys, which a comparison does not spell out.
            (_, [key @ Expr::Column { .. }])
                if let Some((comparison, value)) = self.compared(key, predicate) =>
            {
                let end = match comparison {
                    Comparison::Greater | Comparison::GreaterEqual => RangeEnd::AtLeast,
                    Comparison::LessEqual => RangeEnd::AtMost,
                    Comparison::Less => RangeEnd::Below,
                    Comparison::Equal | Comparison::NotEqual => return KeyTest::Unknown,
                };
                KeyTest::Within(end, value.clone(), key.ty())
            }
            _ => KeyTest::Unknown,
        }
    }

    /// A comparison of a part of the key with a value, as if the part stood first.
    fn compared<'e>(&self, part: &Expr, predicate: &'e Expr) -> Option<(Comparison, &'e Expr)> {
        let Expr::Call { function, args, .. } = predicate else { return None };
        let (comparison, value) = match args.as_slice() {
            [left, right] if is_key(left, part) => (function.comparison()?, right),
            [left, right] if is_key(right, part) => (function.comparison()?.turned(), left),
            _ => return None,
        };
        (is_comparable(part.ty(), value.ty()) && self.is_value(value)).then_some((comparison, value))
    }

    fn is_value(&self, expr: &Expr) -> bool {
        is_computable(expr, self.param_count, true)
    }
}

/// A part of the key, or a cast of it that changes no value.
fn is_key(expr: &Expr, part: &Expr) -> bool {
    match expr {
        Expr::Cast { input, ty, .. } if input.same(part) => {
            is_comparable(part.ty(), *ty) && !matches!(ty, SqlType::Varchar(Some(_)))
        }
        _ => expr.same(part),
    }
}

/// The rows of VALUES, with what is computed from them, by column.
fn constant_rows(node: &Logical) -> Option<Vec<BTreeMap<ColumnId, Expr>>> {
    match node {
        Logical::Values { columns, rows } if rows.len() <= INSERTED_ROW_COUNT_MAX => {
            Some(rows.iter().map(|row| columns.iter().copied().zip(row.iter().cloned()).collect()).collect())
        }
        Logical::Extend { input, exprs } => {
            let mut rows = constant_rows(input)?;
            for row in &mut rows {
                for (id, expr) in exprs {
                    let value = expr.clone().replace_columns(&|read| row.get(&read).cloned());
                    row.insert(*id, value);
                }
            }
            Some(rows)
        }
        _ => None,
    }
}
