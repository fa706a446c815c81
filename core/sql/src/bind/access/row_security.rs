//! Row security: policies become a filter under a security barrier for the rows that are there, and checks for those that are written.
//!
//! A row passes for a command if one permissive policy and all restrictive ones let it; without a permissive one, none does. A change that
//! reads the table's columns is held to the policies of SELECT, too.

use crate::bind::access::AccessChecker;
use crate::bind::access::rights::{Actor, Target};
use crate::bind::binder::Binder;
use crate::bind::definitions::views;
use crate::bind::state::{Level, Reading};
use crate::bind::system::text;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, without_positions};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::arrays::text_of;
use orrery_expr::functions::{Scalar, Volatility, typed_entry};
use orrery_parse::ast;
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::{Rule, Written};
use orrery_types::catalog::Table;
use orrery_types::catalog::access::{Policy, Privileges, RoleId};
use orrery_types::catalog::{Definition, Ref};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names};
use std::sync::Arc;

/// True where its first argument is; elsewhere 42501, with the second as the message.
static ENFORCE: Scalar = Scalar {
    volatility: Volatility::Volatile,
    ..typed_entry("row security check", &[SqlType::Bool, SqlType::Text], SqlType::Bool, false, |call| {
        call.rows(false, |values| match call.row_count == 0 || matches!(values[0], Datum::Bool(true)) {
            true => Ok(Datum::Bool(true)),
            false => Err(Error::denied(text_of(&values[1])?)),
        })
    })
};

/// One use of a table whose policies apply.
#[derive(Clone)]
pub(crate) struct Secured {
    table: Arc<Table>,
    ids: Vec<ColumnId>,
    role: RoleId,
    /// The statement reads its columns.
    is_read: bool,
}

impl Secured {
    /// The same without the policies of SELECT.
    pub(crate) fn unread(&self) -> Secured {
        Secured { is_read: false, ..self.clone() }
    }

    fn commands(&self, command: Privileges) -> Vec<Privileges> {
        let reads = self.is_read && command != Privileges::SELECT;
        [command].into_iter().chain(reads.then_some(Privileges::SELECT)).collect()
    }
}

/// Binds the policies of one use of a table.
pub(crate) struct PolicyBinder<'b, 'a> {
    binder: &'b mut Binder<'a>,
    secured: &'b Secured,
}

impl<'a> Binder<'a> {
    pub(crate) fn for_policies<'b>(&'b mut self, secured: &'b Secured) -> PolicyBinder<'b, 'a> {
        PolicyBinder { binder: self, secured }
    }
}

impl AccessChecker<'_> {
    /// Whether policies apply to a table in FROM.
    pub(crate) fn has_row_security(&self, table: &Table) -> bool {
        self.actor.is_checked && self.catalog.access.has_row_security(self.actor.reader, table.id.0)
    }
}

impl Binder<'_> {
    /// A table in FROM, whose columns are `ids`: what of `rows` may be seen, or locked. Errors: 42501, and those of policies.
    pub(crate) fn readable(
        &mut self,
        table: &Arc<Table>,
        ids: &[ColumnId],
        rows: Logical,
        is_locked: bool,
    ) -> Result<Logical> {
        self.access().open_relation(table.id.0, is_locked)?;
        self.guard_columns(table.id.0, ids.iter().copied());
        if !self.access().has_row_security(table) {
            return Ok(rows);
        }
        let secured =
            Secured { table: table.clone(), ids: ids.to_vec(), role: self.actor.reader, is_read: true };
        self.for_policies(&secured)
            .visible_rows(if is_locked { Privileges::UPDATE } else { Privileges::SELECT }, rows)
    }

    /// A policy's condition over the table's columns, with their ids. It sees nothing of the statement around it.
    pub(crate) fn policy_condition(
        &mut self,
        table: &Arc<Table>,
        tree: &ast::Expr,
        is_resolved: bool,
    ) -> Result<(Expr, Vec<ColumnId>)> {
        let range = Ref::Range { number: 0, alias: "" }.name();
        let scope = TableScope::new(self, table, if is_resolved { &range } else { names::last(&table.name) });
        let mut child = Binder {
            reading: Reading { is_stored: false, mark: None, ..self.reading },
            ctes: &mut Vec::new(),
            outer: &mut Vec::new(),
            hidden: &[],
            level: &mut Level::forbidding("policy expressions"),
            targets: &mut Vec::new(),
            inlines_rows: true,
            nullable_count: 0,
            ..self.child()
        };
        Ok((child.condition(&scope.scope, tree, "POLICY")?, scope.ids))
    }
}

impl DmlBinder<'_, '_> {
    /// The table of a change, once all clauses that may read it or its `key` are bound. `None`: policies do not apply.
    pub(crate) fn secured(
        &self,
        target: &Target,
        table: &Arc<Table>,
        scope: &TableScope,
        key: Option<ColumnId>,
    ) -> Option<Secured> {
        self.catalog.access.has_row_security(target.role(), table.id.0).then(|| {
            let is_own = |id: &ColumnId| {
                scope.ids.contains(id) || scope.computed.iter().any(|it| it.0 == *id) || key == Some(*id)
            };
            let is_read = self.binder.shared.rights.read.iter().any(is_own);
            Secured { table: table.clone(), ids: scope.ids.clone(), role: target.role(), is_read }
        })
    }
}

impl PolicyBinder<'_, '_> {
    /// The rows that are there for a command.
    pub(crate) fn visible_rows(&mut self, command: Privileges, rows: Logical) -> Result<Logical> {
        let secured = self.secured;
        let mut predicates: Vec<Expr> = Vec::new();
        for command in secured.commands(command) {
            for (_, condition) in self.binder.for_policies(secured).conditions(command, false)? {
                if !predicates.iter().any(|it| it.same(&condition)) {
                    condition.into_conjuncts(&mut predicates);
                }
            }
        }
        Ok(Logical::Filter { input: Box::new(rows), predicates }.barrier())
    }

    /// What the rows that a command writes must fulfil, over ordinals.
    pub(crate) fn policy_check(
        &mut self,

        scope: &TableScope,
        command: Privileges,
        written: Written,
    ) -> Result<(Rule, Expr)> {
        let check = self.enforced(command, true, "new")?;
        Ok((Rule::Policy(written), scope.by_ordinal(check, &self.secured.table)))
    }

    /// True for a row that passes, 42501 for another: of a new row, or of one that is there. Messages call it `which` row.
    pub(crate) fn enforced(&mut self, command: Privileges, is_new: bool, which: &str) -> Result<Expr> {
        let secured = self.secured;
        let (table, clause) =
            (names::last(&secured.table.name), if is_new { "" } else { " (USING expression)" });
        let mut all = Vec::new();
        for command in secured.commands(command) {
            for (name, condition) in self
                .binder
                .for_policies(secured)
                .conditions(command, is_new && command != Privileges::SELECT)?
            {
                let name = name.map(|it| format!(" \"{it}\"")).unwrap_or_default();
                let message = format!(
                    "{which} row violates row-level security policy{name}{clause} for table \"{table}\""
                );
                all.push(Expr::Call {
                    function: &ENFORCE,
                    args: vec![condition, text(&message)],
                    ty: SqlType::Bool,
                    position: 0,
                });
            }
        }
        Expr::conjunction(all).ok_or_else(|| Error::internal("row security without a condition"))
    }

    /// All that must hold for one command: first that a permissive policy lets the row pass, then each restrictive one, with its name.
    fn conditions(&mut self, command: Privileges, is_check: bool) -> Result<Vec<(Option<String>, Expr)>> {
        let secured = self.secured;
        let (catalog, table) = (self.binder.catalog, &secured.table);
        if catalog.viewer.refuses_policies {
            return Err(Error::denied(format!(
                "query would be affected by row-level security policy for table \"{}\"",
                table.name
            )));
        }
        let roles = catalog.access.inherited(secured.role);
        let applies = |it: &&Policy| {
            it.command.is_none_or(|it| it == command) && it.roles.iter().any(|it| roles.contains(it))
        };
        let (mut permissive, mut all) = (Vec::new(), Vec::new());
        for policy in catalog.access.of(table.id.0).policies.iter().filter(applies) {
            let Some(text) = policy.check.as_ref().filter(|_| is_check).or(policy.using.as_ref()) else {
                continue;
            };
            let condition = self.stored_condition(policy.id, text).map_err(|error| error.moved_to(None))?;
            match policy.is_permissive {
                true => permissive.push(condition),
                false => all.push((Some(policy.name.clone()), condition)),
            }
        }
        let any = if permissive.len() > 1 {
            Expr::Or(permissive)
        } else {
            permissive.pop().unwrap_or(Expr::bool(false))
        };
        all.insert(0, (None, any));
        Ok(all)
    }

    /// Errors: 42P17 for a policy that needs itself; 0A000 under time travel for one that reads tables.
    fn stored_condition(&mut self, policy: u32, stored: &Definition) -> Result<Expr> {
        let Secured { table, ids, role, .. } = self.secured;
        if self.binder.views.contains(&policy) {
            let message = format!("infinite recursion detected in policy for relation \"{}\"", table.name);
            return Err(Error::new(SqlState::INVALID_OBJECT_DEFINITION, message));
        }
        let tree = orrery_parse::stored::expression(stored)?;
        let (first_subquery, table_count) =
            (self.binder.shared.statement.subqueries.len(), self.binder.shared.statement.tables.len());
        let (actor, views) =
            (Actor { reader: *role, ..self.binder.actor.clone() }, [self.binder.views, &[policy]].concat());
        let bound = Binder { actor: &actor, views: &views, ..self.binder.child() }.policy_condition(
            table,
            &tree,
            stored.is_resolved(),
        );
        let (condition, own) = bound.map_err(|error| self.binder.outdated_definition(table.id.0, error))?;
        // Their rows of then would give rights that have been taken away since.
        if self.binder.catalog.viewer.is_past && self.binder.shared.statement.tables.len() > table_count + 1 {
            return Err(Error::unsupported("AS OF SYSTEM TIME under a policy that reads tables"));
        }
        self.binder.shared.statement.subqueries[first_subquery..]
            .iter_mut()
            .for_each(|it| views::without_positions(&mut it.root));
        let moved =
            |id| own.iter().position(|it| *it == id).map(|ordinal| self.binder.column_expr(ids[ordinal]));
        Ok(without_positions(condition).replace_columns(&moved))
    }
}

/// `first AND then`, where `then` is never evaluated for a row unless `first` is true.
pub(crate) fn in_order(first: Expr, then: Expr) -> Expr {
    Expr::Case { branches: vec![(first, then)], otherwise: Box::new(Expr::bool(false)), ty: SqlType::Bool }
}
