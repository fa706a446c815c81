//! Which statements are about one row by its key: their plans, taken apart.

use super::{Action, Operand, PointPlan};
use orrery_expr::Expr;
use orrery_expr::eval::single::Single;
use orrery_plan::Rule;
use orrery_plan::{Delete, Insert, KeyBounds, Op, Plan, PlanNode, ROW_KEY, Statement, Update};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::datum::Datum;
use orrery_types::encode;
use std::sync::Arc;

/// What is particular to a statement.
struct Shape {
    table: Arc<Table>,
    key: Vec<Operand>,
    filter: Vec<Single>,
    action: Action,
    checks: Vec<Single>,
    indexes: Vec<usize>,
}

/// The plan of a statement; `None` when it is no point statement.
pub(super) fn take_apart(statement: &Statement) -> Option<PointPlan> {
    // The row is stored in another table than the named one.
    if statement.members().is_some() {
        return None;
    }
    if !statement.source().subqueries.is_empty() {
        return None;
    }
    let Shape { table, key, filter, action, checks, indexes } = match statement {
        Statement::Query(plan) => query(plan),
        Statement::Insert(statement) => insert(statement),
        Statement::Update(statement) => update(statement),
        Statement::Delete(statement) => delete(statement),
        Statement::Merge(_) | Statement::With(_) => None,
    }?;
    let (layout, types) = (encode::layout(&table), encode::types(&table));
    let mut values: Vec<(usize, &Operand)> = match &action {
        Action::Insert(values) => values.iter().enumerate().collect(),
        Action::Update(values) => {
            values.iter().enumerate().filter_map(|(column, it)| Some((column, it.as_ref()?))).collect()
        }
        Action::Get(_) | Action::First { .. } | Action::Delete => Vec::new(),
    };
    values.extend(table.primary_key.iter().copied().zip(&key));
    let fitting = values.into_iter().filter_map(|(column, operand)| match operand {
        Operand::Fitting(index) => Some((*index, types[column])),
        _ => None,
    });
    let fitting = fitting.collect();
    Some(PointPlan { table, layout, types, key, filter, action, fitting, checks, indexes })
}

/// A literal or parameter of exactly the column's type.
fn constant(expr: &Expr, ty: SqlType) -> Option<Operand> {
    match expr {
        Expr::Literal { value, ty: own } if *own == ty => Some(Operand::Literal(value.clone())),
        Expr::Literal { value: Datum::Null, .. } => Some(Operand::Literal(Datum::Null)),
        Expr::Param { index, ty: own } if *own == ty => Some(Operand::Param(*index)),
        Expr::Cast { input, ty: to, explicit: false, .. } if *to == ty => match (&**input, ty) {
            (Expr::Param { index, ty: SqlType::Text }, SqlType::Varchar(Some(_)))
            | (Expr::Param { index, ty: SqlType::Numeric }, SqlType::Decimal { .. }) => {
                Some(Operand::Fitting(*index))
            }
            _ => None,
        },
        _ => None,
    }
}

/// A new value of a column: constant, copied, or computed.
fn new_value(expr: &Expr, table: &Table, ordinal: usize, has_row: bool) -> Option<Operand> {
    let ty = table.columns[ordinal].ty;
    if let Some(operand) = constant(expr, ty) {
        return Some(operand);
    }
    if let Expr::Column { id, .. } = expr
        && table.columns.get(*id).is_some_and(|column| column.ty == ty)
        && has_row
    {
        return Some(Operand::Column(*id));
    }
    let column_count = if has_row { table.columns.len() } else { 0 };
    Single::new(expr, ty, column_count, true).map(Operand::Computed)
}

/// Whether a cast to the type would leave the value as it is.
pub(super) fn fits(value: &Datum, ty: SqlType) -> bool {
    match (value, ty) {
        (Datum::Null, _) => true,
        (Datum::Text(text), SqlType::Varchar(Some(limit))) => {
            let limit = limit as usize;
            text.len() <= limit || text.chars().count() <= limit
        }
        (Datum::Numeric(number), SqlType::Decimal { precision, scale }) => {
            let coefficient = number.to_decimal128(scale);
            coefficient.is_some_and(|it| it.unsigned_abs() < 10u128.pow(u32::from(precision)))
        }
        _ => false,
    }
}

/// The key operands of bounds that name one row.
fn full_key(table: &Table, bounds: &KeyBounds) -> Option<Vec<Operand>> {
    let is_point = bounds.one_of.is_empty()
        && bounds.lower.is_none()
        && bounds.upper.is_none()
        && !table.primary_key.is_empty();
    if !is_point || bounds.equal.len() != table.primary_key.len() {
        return None;
    }
    leading_key(table, bounds)
}

/// The operands that the first columns of the key are equal to.
fn leading_key(table: &Table, bounds: &KeyBounds) -> Option<Vec<Operand>> {
    let columns = bounds.equal.iter().zip(&table.primary_key);
    columns.map(|(expr, &ordinal)| constant(expr, table.columns[ordinal].ty)).collect()
}

/// Conjuncts of a condition, over the table's columns.
fn conditions(condition: &Expr, table: &Table, knows_time: bool) -> Option<Vec<Single>> {
    let mut conjuncts = Vec::new();
    condition.clone().into_conjuncts(&mut conjuncts);
    let single = |it: &Expr| Single::new(it, SqlType::Bool, table.columns.len(), knows_time);
    conjuncts.iter().map(single).collect()
}

/// A scan of one row.
struct PointScan<'a> {
    table: &'a Arc<Table>,
    key: Vec<Operand>,
    filter: Vec<Single>,
    /// Ordinals of its output columns.
    columns: &'a [usize],
}

fn point_scan(node: &PlanNode, knows_time: bool) -> Option<PointScan<'_>> {
    let Op::TableScan { table, columns, bounds, filter, .. } = &node.op else { return None };
    scan_of(full_key(table, bounds)?, table, columns, filter.as_ref(), knows_time)
}

/// A scan whose first row is wanted, and whether it goes backwards.
fn first_scan<'a>(node: &'a PlanNode, limit: &Expr) -> Option<(PointScan<'a>, bool)> {
    let Op::TableScan { table, columns, bounds, filter, reverse } = &node.op else { return None };
    let is_one = matches!(limit, Expr::Literal { value: Datum::Int8(1), .. });
    let is_open = bounds.one_of.is_empty() && bounds.lower.is_none() && bounds.upper.is_none();
    if !is_one || !is_open || table.primary_key.is_empty() {
        return None;
    }
    Some((scan_of(leading_key(table, bounds)?, table, columns, filter.as_ref(), false)?, *reverse))
}

fn scan_of<'a>(
    key: Vec<Operand>,
    table: &'a Arc<Table>,
    columns: &'a [usize],
    filter: Option<&Expr>,
    knows_time: bool,
) -> Option<PointScan<'a>> {
    let filter = match filter {
        None => Vec::new(),
        Some(filter) => {
            let ordinal = |id: usize| {
                let ty = table.columns.get(*columns.get(id)?)?.ty;
                Some(Expr::Column { id: columns[id], ty })
            };
            conditions(&filter.clone().replace_columns(&ordinal), table, knows_time)?
        }
    };
    Some(PointScan { table, key, filter, columns })
}

fn query(plan: &Plan) -> Option<Shape> {
    let (mut node, mut exprs, mut first) = (&plan.root, None, None);
    loop {
        match &node.op {
            Op::Project { input, exprs: own } if exprs.is_none() => (node, exprs) = (&**input, Some(own)),
            Op::Limit { input, limit: Some(limit), offset: None } if first.is_none() => {
                (node, first) = (&**input, Some(limit));
            }
            _ => break,
        }
    }
    // Where no transaction is open, nobody knows when it began.
    let (PointScan { table, key, filter, columns }, reverse) = match first {
        None => (point_scan(node, false)?, None),
        Some(limit) => first_scan(node, limit).map(|(scan, reverse)| (scan, Some(reverse)))?,
    };
    let output: Option<Vec<usize>> = match exprs {
        None => Some(columns.to_vec()),
        Some(exprs) => exprs
            .iter()
            .map(|expr| match expr {
                Expr::Column { id, .. } => columns.get(*id).copied(),
                _ => None,
            })
            .collect(),
    };
    let output = output.filter(|output| !output.contains(&ROW_KEY))?;
    let action = match reverse {
        None => Action::Get(output),
        Some(reverse) => Action::First { columns: output, reverse },
    };
    let table = table.clone();
    Some(Shape { table, key, filter, action, checks: Vec::new(), indexes: Vec::new() })
}

/// What no CHECK constraint may find false, conjunct by conjunct.
fn checks(checks: &[(Rule, Expr)], table: &Table) -> Option<Vec<Single>> {
    let each = checks.iter().map(|(_, check)| conditions(check, table, true));
    Some(each.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}

fn insert(statement: &Insert) -> Option<Shape> {
    let table = &statement.table;
    let is_plain = statement.generated.is_empty()
        && statement.returning.is_none()
        && statement.skip.is_none()
        && statement.relations.is_none();
    if !is_plain {
        return None;
    }
    let row = match &statement.source.root.op {
        Op::Values { rows } if rows.len() == 1 => &rows[0],
        Op::Project { input, exprs } => match &input.op {
            Op::Values { rows } if rows.len() == 1 && rows[0].is_empty() => exprs,
            _ => return None,
        },
        _ => return None,
    };
    if row.len() != table.columns.len() {
        return None;
    }
    let key = table.primary_key.iter().map(|&ordinal| constant(&row[ordinal], table.columns[ordinal].ty));
    let key = key.collect::<Option<_>>()?;
    let values = (0..row.len()).map(|ordinal| new_value(&row[ordinal], table, ordinal, false));
    Some(Shape {
        table: table.clone(),
        key,
        filter: Vec::new(),
        action: Action::Insert(values.collect::<Option<_>>()?),
        checks: checks(&statement.checks, table)?,
        indexes: (0..table.indexes.len()).collect(),
    })
}

/// The key of a change whose source is one row by key, whatever the order of its columns, and what else must hold for it.
fn changed_row(table: &Arc<Table>, source: &Plan) -> Option<(Vec<Operand>, Vec<Single>)> {
    let node = match &source.root.op {
        Op::Project { input, exprs } if exprs.iter().all(|expr| matches!(expr, Expr::Column { .. })) => {
            &**input
        }
        _ => &source.root,
    };
    let scan = point_scan(node, true)?;
    Arc::ptr_eq(scan.table, table).then_some((scan.key, scan.filter))
}

fn update(statement: &Update) -> Option<Shape> {
    let table = &statement.table;
    if !statement.generated.is_empty() || statement.returning.is_some() || statement.recheck.is_none() {
        return None;
    }
    let (key, filter) = changed_row(table, &statement.source)?;
    let is_assigned = |ordinal: usize| statement.assignments.iter().any(|it| it.0 == ordinal);
    let changes = |index: &usize| table.indexes[*index].columns.iter().any(|it| is_assigned(it.ordinal));
    let indexes: Vec<usize> = (0..table.indexes.len()).filter(changes).collect();
    // What other tables refer to, or this one to others.
    let is_referential = statement.relations.is_some() && indexes.iter().any(|&it| table.indexes[it].unique)
        || table.foreign_keys.iter().any(|key| key.columns.iter().any(|&it| is_assigned(it)));
    if is_referential || table.primary_key.iter().any(|&ordinal| is_assigned(ordinal)) {
        return None;
    }
    let mut values: Vec<Option<Operand>> = table.columns.iter().map(|_| None).collect();
    for (ordinal, expr) in &statement.assignments {
        values[*ordinal] = Some(new_value(expr, table, *ordinal, true)?);
    }
    Some(Shape {
        table: table.clone(),
        key,
        filter,
        action: Action::Update(values),
        checks: checks(&statement.checks, table)?,
        indexes,
    })
}

fn delete(statement: &Delete) -> Option<Shape> {
    let table = &statement.table;
    if statement.returning.is_some() || statement.recheck.is_none() || statement.relations.is_some() {
        return None;
    }
    let (key, filter) = changed_row(table, &statement.source)?;
    let indexes = (0..table.indexes.len()).collect();
    Some(Shape { table: table.clone(), key, filter, action: Action::Delete, checks: Vec::new(), indexes })
}
