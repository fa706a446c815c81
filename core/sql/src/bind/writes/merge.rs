//! MERGE: a join of the source with the table, which says of each row which clause applies; the clauses' actions are run over the rows
//! they apply to.

use crate::bind::access::{Secured, Target, in_order};
use crate::bind::definitions::materialized::refuse_change;
use crate::bind::expressions::expr::location;
use crate::bind::logical::{self, LogicalPlan};
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, check_width, refuse_always, target_columns};
use crate::bind::writes::partitioned::Change;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, MergeAction, MergeClause, Name};
use orrery_plan as plan;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::recheck::SourceColumns;
use orrery_plan::{Field, JoinKind, Rule, Written};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::triggers::Operation;
use orrery_types::datum::Datum;
use orrery_types::{Reg, SqlType};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// A clause's action over the statement's columns.
enum Action {
    Nothing,
    Delete,
    Update(Vec<(usize, Expr)>),
    Insert(Vec<Expr>),
}

/// The two sides, as the clauses see them.
struct Sides {
    table: Arc<Table>,
    own: TableScope,
    source: Rc<Scope>,
    both: Rc<Scope>,
    target: Target,
}

/// MERGE before planning.
pub(crate) struct BoundMerge {
    pub(crate) table: Arc<Table>,
    pub(crate) source: Query,
    pub(crate) columns: SourceColumns,
    pub(crate) actions: Vec<plan::MergeAction>,
    pub(crate) generated: Vec<(usize, Expr)>,
    pub(crate) checks: Vec<(Rule, Expr)>,
    pub(crate) members: Option<Arc<plan::PartitionedChange>>,
}

/// The join and the WHEN clauses of a MERGE.
struct MergeBody {
    table: Arc<Table>,
    source: Query,
    key: ColumnId,
    actions: Vec<plan::MergeAction>,
    /// The rows are stored in several tables.
    is_several: bool,
    /// What row security asks of new rows.
    policies: Vec<(Rule, Expr)>,
}

impl DmlBinder<'_, '_> {
    pub(crate) fn merge(&mut self, merge: &ast::Merge) -> Result<LogicalPlan> {
        let MergeBody { table, source, key, actions, is_several, policies } =
            self.binder.with(&merge.with, |binder| DmlBinder::new(binder).merge_body(merge))?;
        let own = TableScope::new(self.binder, &table, &table.name);
        let generated = self.binder.for_table(&table).generated(&own)?;
        let checks = [self.binder.for_table(&table).checks(&own)?, policies.clone()].concat();
        let members = match is_several {
            true => Some(self.members(
                &table,
                &Change { actions: &actions, view_checks: &policies, ..Change::default() },
            )?),
            false => None,
        };
        // A row that goes to another partition is inserted there, and would be held to the policies of INSERT.
        let partition_key =
            members.as_ref().and_then(|it| it.router.as_ref()).map_or(&[][..], |it| &it.columns);
        let moves = |it: &plan::MergeAction| matches!(it, plan::MergeAction::Update(set) if set.iter().any(|it| partition_key.contains(&it.0)));
        if !policies.is_empty() && actions.iter().any(moves) {
            return Err(Error::unsupported("MERGE that updates a partition key under row-level security"));
        }
        let relations = self.relations_of_change(
            &table,
            members.as_deref(),
            &[Operation::Insert, Operation::Delete, Operation::Update],
        )?;
        let columns = SourceColumns { key, partner_count: None };
        let bound = BoundMerge { table, source, columns, actions, generated, checks, members };
        LogicalPlan::new(self.binder, logical::Action::Merge(bound), relations)
    }

    fn merge_body(&mut self, merge: &ast::Merge) -> Result<MergeBody> {
        let ast::Merge { with: _, table: name, only, alias, source, on, clauses } = merge;
        check_reachable(clauses)?;
        let stored = self.binder.names().stored(&name.text);
        if self.catalog.view(&stored).is_some() {
            let message = format!("cannot execute MERGE on relation \"{}\"", name.own().text);
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_detail("This operation is not supported for views."));
        }
        let table = self.binder.names().table(name)?;
        refuse_change(self.catalog, &table, name)?;
        let shown = alias.clone().unwrap_or_else(|| name.own());
        let is_several = table.is_partitioned() || !only && self.catalog.has_children(&table);
        let own = if is_several {
            TableScope::of_several(self.binder, &table, &shown.text)
        } else {
            TableScope::new(self.binder, &table, &shown.text)
        };
        let own = own.at(shown.at);
        let target = self.target(table.id.0, &own.ids);
        let (source_root, source) = self.binder.bind_from_list(std::slice::from_ref(source))?;
        if source.tables.contains(&Rc::from(shown.text.as_str())) {
            let message = format!("name \"{}\" specified more than once", shown.text);
            return Err(Error::new(SqlState::DUPLICATE_ALIAS, message)
                .with_detail("The name is used both as MERGE target table and data source.")
                .at(name.at));
        }
        let both = Rc::new((*source).clone().join((*own.scope).clone(), name.at)?);
        let sides = Sides { table, own, source, both, target };
        self.binder.level.forbidden = Some("JOIN conditions");
        let mut join = Vec::new();
        self.binder.condition(&sides.both, on, "JOIN/ON")?.into_conjuncts(&mut join);
        let key = self.binder.column(SqlType::Bytea);
        let mut rows = self.keyed_rows(&sides.table, &sides.own, key)?;
        // Clause by clause, as PostgreSQL: a parameter has the type that its first use gives it.
        let (mut conditions, mut actions) = (Vec::new(), Vec::new());
        for clause in clauses {
            conditions.push((clause.matched, self.merge_condition(&sides, clause)?));
            actions.push(self.merge_action(&sides, clause)?);
        }
        let mut policies = Vec::new();
        if let Some(secured) = self.secured(&sides.target, &sides.table, &sides.own, None) {
            rows = self.binder.for_policies(&secured).visible_rows(Privileges::SELECT, rows)?;
            for ((_, condition), action) in conditions.iter_mut().zip(&actions) {
                policies.extend(self.secure_clause(&secured, &sides.own, condition, action)?);
            }
        }
        let kind =
            if clauses.iter().any(|clause| !clause.matched) { JoinKind::Left } else { JoinKind::Inner };
        let mut root = Logical::Join { left: Box::new(source_root), right: Box::new(rows), kind, on: join };
        let choice = self.binder.column(SqlType::Int4);
        let chosen = self.merge_choice(key, conditions);
        root = Logical::Extend { input: Box::new(root), exprs: vec![(choice, chosen)] };
        let mut output = sides.own.ids.clone();
        output.extend([key, choice]);
        let actions = placed(&sides, actions, &mut output);
        let fields = output.iter().map(|&id| {
            let Expr::Column { ty, .. } = self.binder.column_expr(id) else {
                unreachable!("it makes columns")
            };
            Field { name: String::new(), ty }
        });
        let fields = fields.collect();
        Ok(MergeBody {
            table: sides.table,
            source: Query { root, output, fields },
            key,
            actions,
            is_several,
            policies,
        })
    }

    /// Under row security a row that a clause applies to and may not change is an error. Gives the check of the rows that it writes.
    fn secure_clause(
        &mut self,
        secured: &Secured,
        own: &TableScope,
        condition: &mut Expr,
        action: &Action,
    ) -> Result<Option<(Rule, Expr)>> {
        let (command, written) = match action {
            Action::Nothing => return Ok(None),
            Action::Insert(_) => {
                return self
                    .binder
                    .for_policies(&secured.unread())
                    .policy_check(own, Privileges::INSERT, Written::Inserted)
                    .map(Some);
            }
            Action::Update(_) => (Privileges::UPDATE, Some(Written::Updated)),
            Action::Delete => (Privileges::DELETE, None),
        };
        *condition = in_order(
            condition.clone(),
            self.binder.for_policies(&secured.unread()).enforced(command, false, "target")?,
        );
        written
            .map(|written| self.binder.for_policies(secured).policy_check(own, command, written))
            .transpose()
    }

    fn merge_condition(&mut self, sides: &Sides, clause: &MergeClause) -> Result<Expr> {
        let seen = if clause.matched { &sides.both } else { &sides.source };
        self.binder.level.forbidden = Some("MERGE WHEN conditions");
        match &clause.condition {
            Some(condition) => self.binder.condition(seen, condition, "WHEN"),
            None => Ok(Expr::bool(true)),
        }
    }

    /// The number of the first clause that applies, from 1; 0 for none. Of each clause: whether it is of matched rows, and its condition.
    fn merge_choice(&self, key: ColumnId, clauses: Vec<(bool, Expr)>) -> Expr {
        let number = |value: usize| Expr::Literal { value: Datum::Int4(value as i32), ty: SqlType::Int4 };
        let mut sided = [Vec::new(), Vec::new()];
        for (at, (is_matched, condition)) in clauses.into_iter().enumerate() {
            sided[usize::from(is_matched)].push((condition, number(at + 1)));
        }
        let case = |branches: Vec<(Expr, Expr)>| match branches.is_empty() {
            true => number(0),
            false => Expr::Case { branches, otherwise: Box::new(number(0)), ty: SqlType::Int4 },
        };
        let [unmatched, matched] = sided;
        let is_unmatched = Expr::IsNull(Box::new(self.binder.column_expr(key)));
        let (unmatched, matched) = (case(unmatched), case(matched));
        Expr::Case {
            branches: vec![(is_unmatched, unmatched)],
            otherwise: Box::new(matched),
            ty: SqlType::Int4,
        }
    }

    fn merge_action(&mut self, sides: &Sides, clause: &MergeClause) -> Result<Action> {
        Ok(match &clause.action {
            MergeAction::Nothing => {
                self.binder.access().open_relation(sides.table.id.0, false).map(|()| Action::Nothing)?
            }
            MergeAction::Delete => {
                self.binder.access().require_change(&sides.target, Privileges::DELETE, std::iter::empty())?;
                Action::Delete
            }
            MergeAction::Update(assignments) => {
                self.binder.level.forbidden = Some("UPDATE");
                let (table, both) = (sides.table.clone(), sides.both.clone());
                let assignments = self.assignments(&table, &both, &sides.own.ids, assignments)?;
                self.binder.access().require_change(
                    &sides.target,
                    Privileges::UPDATE,
                    assignments.iter().map(|it| it.0),
                )?;
                Action::Update(assignments)
            }
            MergeAction::Insert { columns, overriding, values } => {
                Action::Insert(self.merged_row(sides, columns, *overriding, values)?)
            }
        })
    }

    /// A row that NOT MATCHED inserts: a value for each column of the table.
    fn merged_row(
        &mut self,
        sides: &Sides,
        names: &[Name],
        overriding: ast::Overriding,
        values: &[ast::Expr],
    ) -> Result<Vec<Expr>> {
        let targets = target_columns(&sides.table, names)?;
        self.binder.access().require_change(
            &sides.target,
            Privileges::INSERT,
            targets.iter().copied().take(values.len()),
        )?;
        if !values.is_empty() {
            let rows = std::slice::from_ref(&values.to_vec()).to_vec();
            check_width(&rows.as_slice(), targets.len(), !names.is_empty(), names)?;
        }
        let source = sides.source.clone();
        let mut row = Vec::with_capacity(sides.table.columns.len());
        for (ordinal, column) in sides.table.columns.iter().enumerate() {
            let place = targets.iter().position(|&target| target == ordinal);
            row.push(match place.and_then(|place| values.get(place)) {
                Some(value) if !matches!(value.kind, ExprKind::Default) && !overriding.drops(column) => {
                    refuse_always(column, overriding, location(value))?;
                    *self.binder.level = Level::forbidding("VALUES");
                    let bound = self.binder.expr(&source, value)?;
                    self.binder.coerce_assignment(bound, &column.name, column.assigned(), location(value))?
                }
                _ => self.binder.default_value(column)?,
            });
        }
        Ok(row)
    }
}

/// The actions over the columns of the source: the table's, then those that are added to `output` here.
fn placed(sides: &Sides, actions: Vec<Action>, output: &mut Vec<ColumnId>) -> Vec<plan::MergeAction> {
    let width = sides.own.ids.len();
    let beside: RefCell<Vec<ColumnId>> = RefCell::default();
    let place = |expr: Expr| {
        expr.replace_columns(&|id| {
            let seen = sides.both.columns.iter().find(|column| column.id == id);
            let own = sides.own.ids.iter().position(|it| *it == id);
            let place = own.or_else(|| {
                seen?;
                let mut beside = beside.borrow_mut();
                let known = beside.iter().position(|it| *it == id);
                Some(
                    width
                        + known.unwrap_or_else(|| {
                            beside.push(id);
                            beside.len() - 1
                        }),
                )
            })?;
            let own = || sides.table.columns.get(place).map_or(SqlType::Reg(Reg::Oid), |column| column.ty);
            let ty = seen.map_or_else(own, |column| column.ty);
            Some(Expr::Column { id: place, ty })
        })
    };
    let actions = actions.into_iter().map(|action| match action {
        Action::Nothing => plan::MergeAction::Nothing,
        Action::Delete => plan::MergeAction::Delete,
        Action::Update(assignments) => {
            plan::MergeAction::Update(assignments.into_iter().map(|(at, value)| (at, place(value))).collect())
        }
        Action::Insert(row) => plan::MergeAction::Insert(row.into_iter().map(place).collect()),
    });
    let actions = actions.collect();
    output.extend(beside.take());
    actions
}

/// Errors: 42601 for a clause after one of its kind without a condition.
fn check_reachable(clauses: &[MergeClause]) -> Result<()> {
    for (at, clause) in clauses.iter().enumerate() {
        if clauses[..at].iter().any(|it| it.matched == clause.matched && it.condition.is_none()) {
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
    }
    Ok(())
}
