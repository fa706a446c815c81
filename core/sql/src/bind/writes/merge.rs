//! MERGE: a join of the source with the table, which says of each row which clause applies; the clauses' actions are run over the rows
//! they apply to.

use crate::bind::access::{Secured, Target, in_order};
use crate::bind::expressions::expr::location;
use crate::bind::logical::{self, LogicalPlan};
use crate::bind::queries::scope::Scope;
use crate::bind::state::Level;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, check_width, refuse_always, target_columns};
use crate::bind::writes::partitioned::Change;
use crate::bind::writes::returning::Versions;
use crate::bind::writes::updatable::{Changed, Through, Verb};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, MatchKind, MergeAction, MergeClause, Name};
use orrery_plan as plan;
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_plan::recheck::SourceColumns;
use orrery_plan::{JoinKind, MergeAction as Action, Returning, Rule, Written};
use orrery_types::SqlType;
use orrery_types::catalog::Table;
use orrery_types::catalog::access::Privileges;
use orrery_types::catalog::triggers::Operation;
use orrery_types::datum::Datum;
use std::rc::Rc;
use std::sync::Arc;

/// The two sides, as the clauses see them.
struct Sides {
    table: Arc<Table>,
    own: TableScope,
    source: Rc<Scope>,
    both: Rc<Scope>,
    target: Target,
    through: Option<Through>,
    /// The table or view that the statement names.
    relation: u32,
}

/// MERGE before planning.
pub(crate) struct BoundMerge {
    pub(crate) table: Arc<Table>,
    pub(crate) source: Query,
    pub(crate) columns: SourceColumns,
    pub(crate) actions: Vec<plan::MergeAction>,
    pub(crate) generated: Vec<(usize, Expr)>,
    pub(crate) checks: Vec<(Rule, Expr)>,
    pub(crate) returning: Option<Returning>,
    pub(crate) members: Option<Arc<plan::PartitionedChange>>,
}

impl DmlBinder<'_, '_> {
    pub(crate) fn merge(&mut self, merge: &ast::Merge) -> Result<LogicalPlan> {
        let bound = self.binder.with(&merge.with, |binder| DmlBinder::new(binder).merge_body(merge))?;
        let operations = [Operation::Insert, Operation::Delete, Operation::Update];
        self.refuse_rules(&bound.table, &operations, "MERGE", merge.table.at)?;
        let relations = self.relations_of_change(&bound.table, bound.members.as_deref(), &operations)?;
        LogicalPlan::new(self.binder, logical::Action::Merge(bound), relations)
    }

    /// Also returns the rows of the source.
    fn merge_sides(&mut self, merge: &ast::Merge) -> Result<(Sides, Logical)> {
        let ast::Merge { table: name, only, alias, source, clauses, .. } = merge;
        let Changed { table, scope: own, through, target } =
            self.changed((name, *only), alias.as_ref(), verb_of(clauses))?;
        let relation =
            self.catalog.view(&self.binder.names().stored(&name.text)).map_or(table.id.0, |view| view.id);
        let (rows, source) = self.binder.bind_from_list(std::slice::from_ref(source))?;
        if let Some(shown) = own.scope.tables.iter().find(|shown| source.tables.contains(shown)) {
            let message = format!("name \"{shown}\" specified more than once");
            return Err(Error::new(SqlState::DUPLICATE_ALIAS, message)
                .with_detail("The name is used both as MERGE target table and data source.")
                .at(name.at));
        }
        let both = Rc::new((*source).clone().join((*own.scope).clone(), name.at)?);
        Ok((Sides { table, own, source, both, target, through, relation }, rows))
    }

    fn merge_body(&mut self, merge: &ast::Merge) -> Result<BoundMerge> {
        check_reachable(&merge.clauses)?;
        let (sides, source_rows) = self.merge_sides(merge)?;
        let Sides { table, own, through, .. } = &sides;
        self.binder.inlines_rows = !super::update_from::has_outer_join(&merge.source);
        self.binder.level.forbidden = Some("JOIN conditions");
        let mut on = Vec::new();
        self.binder.condition(&sides.both, &merge.on, "JOIN/ON")?.into_conjuncts(&mut on);
        // Clause by clause, as PostgreSQL: a parameter has the type that its first use gives it.
        let mut conditions = Vec::new();
        let mut actions = Vec::new();
        for clause in &merge.clauses {
            conditions.push((clause.kind, self.merge_condition(&sides, clause)?));
            actions.push(self.merge_action(&sides, clause)?);
        }
        let key = self.binder.column(SqlType::Bytea);
        let choice = self.binder.column(SqlType::Int4);
        let mut returning = merge
            .returning
            .as_ref()
            .map(|clause| self.merge_returning(&sides, clause, choice, &actions))
            .transpose()?;
        self.binder.inlines_rows = false;

        let secured = self.secured(&sides.target, table, own, None);
        let mut view_checks =
            through.as_ref().map_or(Ok(Vec::new()), |through| through.checks(table, own))?;
        if let Some(secured) = &secured {
            for ((_, condition), action) in conditions.iter_mut().zip(&actions) {
                view_checks.extend(self.secure_clause(
                    secured,
                    own,
                    condition,
                    action,
                    returning.is_some(),
                )?);
            }
        }
        let mut rows =
            self.rows_to_change((table, own, through.as_ref()), key, secured.as_ref(), Privileges::SELECT)?;
        let mut predicates = Vec::new();
        for condition in through.iter().filter(|through| !through.is_barrier).flat_map(Through::conditions) {
            condition.into_conjuncts(&mut predicates);
        }
        if !predicates.is_empty() {
            rows = Logical::Filter { input: Box::new(rows), predicates };
        }
        let (joined, chosen) = self.merge_join(source_rows, rows, on, key, &conditions);
        let mut root = Logical::Extend { input: Box::new(joined), exprs: vec![(choice, chosen)] };

        let mut output = [&own.ids[..], &[key, choice]].concat();
        let first_extra = output.len();
        let mut place = |value: &mut Expr| self.place(value, own, &mut output, first_extra);
        for action in &mut actions {
            match action {
                Action::Update(assignments) => assignments.iter_mut().for_each(|(_, value)| place(value)),
                Action::Insert(row) => row.iter_mut().for_each(&mut place),
                Action::Nothing | Action::Delete => {}
            }
        }
        if let Some(returning) = &mut returning {
            root = self.place_returning(returning, own, root, &mut output, first_extra);
        }
        let returning = returning.map(|(returning, _)| returning);
        let change = Change {
            actions: &actions,
            view_checks: &view_checks,
            returning: returning.as_ref(),
            ..Change::default()
        };
        let members = own
            .is_of_several(table)
            .then(|| self.merge_members(table, &change, secured.is_some()))
            .transpose()?;
        Ok(BoundMerge {
            table: table.clone(),
            source: self.source_query(root, output, Vec::new()),
            columns: SourceColumns { key, partner_count: None },
            actions,
            generated: self.binder.for_table(table).generated(own)?,
            checks: [self.binder.for_table(table).checks(own)?, view_checks].concat(),
            returning,
            members,
        })
    }

    fn merge_members(
        &mut self,
        table: &Arc<Table>,
        change: &Change<'_>,
        is_secured: bool,
    ) -> Result<Arc<plan::PartitionedChange>> {
        let members = self.members(table, change)?;
        // A row that goes to another partition is inserted there, and would be held to the policies of INSERT.
        let key = members.router.as_ref().map_or(&[][..], |router| &router.columns);
        let moves = |action: &Action| matches!(action, Action::Update(set) if set.iter().any(|(ordinal, _)| key.contains(ordinal)));
        if is_secured && change.actions.iter().any(moves) {
            return Err(Error::unsupported("MERGE that updates a partition key under row-level security"));
        }
        Ok(members)
    }

    /// `choice` has the number of each row's action.
    fn merge_returning(
        &mut self,
        sides: &Sides,
        clause: &ast::Returning,
        choice: ColumnId,
        actions: &[Action],
    ) -> Result<(Returning, Versions)> {
        let does = |is_such: fn(&Action) -> bool| {
            let list = Vec::from_iter(
                (1..)
                    .zip(actions)
                    .filter_map(|(number, action)| is_such(action).then_some(Datum::Int4(number))),
            );
            if list.is_empty() {
                Expr::bool(false)
            } else {
                Expr::InList { input: Box::new(self.binder.column_expr(choice)), list }
            }
        };
        let has_old = does(|action| !matches!(action, Action::Insert(_)));
        let has_new = does(|action| !matches!(action, Action::Delete));
        let word = |word: &str| Expr::Literal { value: Datum::Text(word.into()), ty: SqlType::Text };
        let branches = vec![
            (does(|action| matches!(action, Action::Update(_))), word("UPDATE")),
            (has_old.clone(), word("DELETE")),
        ];
        let action_name = Expr::Case { branches, otherwise: Box::new(word("INSERT")), ty: SqlType::Text };
        let seen =
            Scope { merge_action: Some(self.binder.column(SqlType::Text)), ..Scope::clone(&sides.both) };
        let versions = Versions { old: self.old_columns(&sides.own), has_old, has_new, key: None };
        let mut returning = self.returning(&sides.own, &seen, clause, &versions)?;
        let resolve = |id| (seen.merge_action == Some(id)).then(|| action_name.clone());
        returning.exprs = returning.exprs.into_iter().map(|expr| expr.replace_columns(&resolve)).collect();
        Ok((returning, versions))
    }

    /// Under row security a row that a clause applies to and may not change is an error. Gives the check of the rows that it writes.
    fn secure_clause(
        &mut self,
        secured: &Secured,
        own: &TableScope,
        condition: &mut Expr,
        action: &Action,
        has_returning: bool,
    ) -> Result<Option<(Rule, Expr)>> {
        let (command, written) = match action {
            Action::Nothing => return Ok(None),
            Action::Insert(_) => {
                // A new row must be visible only if it is returned.
                let secured = if has_returning { secured.clone() } else { secured.unread() };
                return self
                    .binder
                    .for_policies(&secured)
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
        let seen = sides.seen_by(clause.kind);
        self.binder.level.forbidden = Some("MERGE WHEN conditions");
        match &clause.condition {
            Some(condition) => self.binder.condition(seen, condition, "WHEN"),
            None => Ok(Expr::bool(true)),
        }
    }

    /// Joins the two sides, and keeps the unmatched rows that some clause is for. Also returns the number of the first clause that applies
    /// to a row, from 1; 0 for none.
    fn merge_join(
        &mut self,
        mut source: Logical,
        target: Logical,
        on: Vec<Expr>,
        key: ColumnId,
        clauses: &[(MatchKind, Expr)],
    ) -> (Logical, Expr) {
        let number = |value| Expr::Literal { value: Datum::Int4(value), ty: SqlType::Int4 };
        let has = |wanted: MatchKind| clauses.iter().any(|(kind, _)| *kind == wanted);
        let first_of = |wanted: MatchKind| {
            let own = (1..).zip(clauses).filter(|(_, (kind, _))| *kind == wanted);
            let branches =
                Vec::from_iter(own.map(|(place, (_, condition))| (condition.clone(), number(place))));
            if branches.is_empty() {
                number(0)
            } else {
                Expr::Case { branches, otherwise: Box::new(number(0)), ty: SqlType::Int4 }
            }
        };
        let mut branches = vec![(
            Expr::IsNull(Box::new(self.binder.column_expr(key))),
            first_of(MatchKind::NotMatchedByTarget),
        )];
        if has(MatchKind::NotMatchedBySource) {
            // The marker is NULL where the join has made up the source's row.
            let marker = self.binder.column(SqlType::Bool);
            source = Logical::Extend { input: Box::new(source), exprs: vec![(marker, Expr::bool(true))] };
            branches.push((
                Expr::IsNull(Box::new(self.binder.column_expr(marker))),
                first_of(MatchKind::NotMatchedBySource),
            ));
        }
        let (left, right, kind) =
            match (has(MatchKind::NotMatchedByTarget), has(MatchKind::NotMatchedBySource)) {
                (false, false) => (source, target, JoinKind::Inner),
                (true, false) => (source, target, JoinKind::Left),
                (false, true) => (target, source, JoinKind::Left),
                (true, true) => (source, target, JoinKind::Full),
            };
        let chosen =
            Expr::Case { branches, otherwise: Box::new(first_of(MatchKind::Matched)), ty: SqlType::Int4 };
        (Logical::Join { left: Box::new(left), right: Box::new(right), kind, on }, chosen)
    }

    fn merge_action(&mut self, sides: &Sides, clause: &MergeClause) -> Result<Action> {
        Ok(match &clause.action {
            MergeAction::Nothing => {
                self.binder.access().open_relation(sides.relation, false).map(|()| Action::Nothing)?
            }
            MergeAction::Delete => {
                self.binder.access().require_change(&sides.target, Privileges::DELETE, std::iter::empty())?;
                Action::Delete
            }
            MergeAction::Update(assignments) => {
                self.binder.level.forbidden = Some("UPDATE");
                let below = sides
                    .through
                    .as_ref()
                    .map(|through| through.assignments(&sides.table, assignments))
                    .transpose()?;
                let assignments = self.assignments(
                    &sides.table,
                    sides.seen_by(clause.kind),
                    &sides.own.ids,
                    below.as_ref().unwrap_or(assignments),
                )?;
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
        let below = sides
            .through
            .as_ref()
            .map(|through| through.targets(&sides.table, names, values.len()))
            .transpose()?;
        let targets = target_columns(&sides.table, below.as_deref().unwrap_or(names))?;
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

fn verb_of(clauses: &[MergeClause]) -> Verb {
    let has = |is_such: fn(&MergeAction) -> bool| clauses.iter().any(|clause| is_such(&clause.action));
    Verb::Merge {
        inserts: has(|action| matches!(action, MergeAction::Insert { .. })),
        updates: has(|action| matches!(action, MergeAction::Update(_))),
        deletes: has(|action| matches!(action, MergeAction::Delete)),
    }
}

impl Sides {
    /// What a clause of this kind may name.
    fn seen_by(&self, kind: MatchKind) -> &Rc<Scope> {
        match kind {
            MatchKind::Matched => &self.both,
            MatchKind::NotMatchedByTarget => &self.source,
            MatchKind::NotMatchedBySource => &self.own.scope,
        }
    }
}

/// Errors: 42601 for a clause after one of its kind without a condition.
fn check_reachable(clauses: &[MergeClause]) -> Result<()> {
    for (at, clause) in clauses.iter().enumerate() {
        if clauses[..at].iter().any(|earlier| earlier.kind == clause.kind && earlier.condition.is_none()) {
            let message = "unreachable WHEN clause specified after unconditional WHEN clause";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message));
        }
    }
    Ok(())
}
