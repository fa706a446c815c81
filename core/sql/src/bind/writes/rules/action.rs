//! Binds one action of a rule, with the event's rows as a further item of its FROM.

use super::Origin;
use crate::bind::binder::Binder;
use crate::bind::logical::{Action, LogicalPlan};
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, plain_values, select_of};
use crate::bind::writes::returning::Versions;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_parse::ast::{self, ExprKind, InsertSource, Name, RowAlias, SetExpr, Statement, TableExpr};
use orrery_parse::stored;
use orrery_parse::walk::{Node, walk};
use orrery_plan::Returning;
use orrery_types::CastContext;
use orrery_types::catalog::Table;
use orrery_types::catalog::rules::{RewriteRule, RuleAction};
use orrery_types::catalog::triggers::Operation;
use std::rc::Rc;
use std::sync::Arc;

/// The name of the event's rows in FROM. No text can spell it.
pub(crate) const EVENT_ROWS: &str = "\0event";

/// What fires the action that is being bound.
pub(crate) struct RuleEvent {
    pub(super) table: Arc<Table>,
    pub(super) operation: Operation,
    /// `None` while the rule is created.
    pub(crate) origin: Option<Rc<Origin>>,
    pub(super) condition: Option<ast::Expr>,
    /// What the action and the condition read.
    pub(super) reads: Vec<RowUse>,
}

/// A column of `old` or `new`, or the whole of it.
pub(super) struct RowUse {
    pub(super) row: Name,
    pub(super) column: Option<Name>,
}

impl RuleEvent {
    pub(crate) fn of_new_rule(table: &Arc<Table>, operation: Operation) -> RuleEvent {
        RuleEvent { table: table.clone(), operation, origin: None, condition: None, reads: Vec::new() }
    }

    /// Errors: 0A000 for an action that cannot be joined with the event's rows.
    pub(in crate::bind) fn bind(self, binder: &mut Binder<'_>, action: Statement) -> Result<LogicalPlan> {
        binder.shared.rule_event = Some(Rc::new(self));
        match action {
            Statement::Query(mut query) => {
                join_query(&mut query)?;
                bind_query(binder, &query)
            }
            Statement::Insert(mut insert) => {
                join_insert(binder, &mut insert)?;
                DmlBinder::new(binder).insert(&insert)
            }
            Statement::Update(mut update) => {
                update.from.insert(0, event_rows());
                DmlBinder::new(binder).update(&update)
            }
            Statement::Delete(mut delete) => {
                delete.using.insert(0, event_rows());
                DmlBinder::new(binder).delete(&delete)
            }
            _ => Err(Error::unsupported("this statement in a rule")),
        }
    }
}

/// Also tells whether the action gives the rows for the origin's RETURNING.
pub(super) fn bind_stored(
    binder: &mut Binder<'_>,
    origin: &Rc<Origin>,
    rule: &RewriteRule,
    action: &RuleAction,
    wants_returning: bool,
) -> Result<(LogicalPlan, bool)> {
    let parsed = match action {
        RuleAction::Statement(definition) => stored::statements(definition)?,
        RuleAction::Notify { channel, payload } => {
            let [channel, payload] = [channel, payload].map(|text| text.replace('\'', "''"));
            stored::system_statements(&format!("SELECT pg_notify('{channel}', '{payload}')"))?
        }
    };
    let statement = parsed.first().and_then(|parsed| parsed.statement.copy_of_rows());
    let mut statement = statement.ok_or_else(|| Error::corrupt("an action of a rule is no statement"))?;
    // NOTIFY is sent once, however many rows there are.
    if let (RuleAction::Notify { .. }, Statement::Query(query)) = (action, &statement) {
        return Ok((bind_query(binder, query)?, false));
    }
    let returns = returning_mut(&mut statement).is_some_and(|clause| {
        clause.take_if(|_| !wants_returning);
        clause.is_some()
    });
    let mut condition = rule.condition.as_ref().map(stored::expression).transpose()?;
    let mut reads = row_uses(Node::Statement(&mut statement));
    reads.extend(condition.iter_mut().flat_map(|condition| row_uses(Node::Expr(condition))));
    let event = RuleEvent {
        table: origin.table.clone(),
        operation: rule.operation,
        origin: Some(origin.clone()),
        condition,
        reads,
    };
    Ok((event.bind(binder, statement)?, returns))
}

/// The RETURNING of an INSERT, UPDATE or DELETE.
pub(crate) fn returning_mut(statement: &mut Statement) -> Option<&mut Option<ast::Returning>> {
    match statement {
        Statement::Insert(insert) => Some(&mut insert.returning),
        Statement::Update(update) => Some(&mut update.returning),
        Statement::Delete(delete) => Some(&mut delete.returning),
        _ => None,
    }
}

/// Of a resolved tree, whose stars are expanded. It also clears the positions, which are not those of the user's statement.
fn row_uses(root: Node<'_>) -> Vec<RowUse> {
    let mut uses = Vec::new();
    walk(root, &mut |node| {
        let Node::Expr(expr) = node else { return };
        expr.at = 0;
        if let ExprKind::Column { table, name } = &expr.kind {
            uses.push(RowUse {
                row: table.as_ref().unwrap_or(name).clone(),
                column: table.is_some().then(|| name.clone()),
            });
        }
    });
    uses.retain(|used| RowAlias::DEFAULTS.contains(&used.row.text.as_str()));
    uses
}

fn bind_query(binder: &mut Binder<'_>, query: &ast::Query) -> Result<LogicalPlan> {
    let query = binder.query(query)?;
    LogicalPlan::new(binder, Action::Query(query), None)
}

fn event_rows() -> TableExpr {
    TableExpr::Table { name: Name { text: EVENT_ROWS.to_owned(), at: 0 }, alias: None, only: false }
}

fn join_query(query: &mut ast::Query) -> Result<()> {
    match &mut query.body {
        SetExpr::Select(select) if query.locks.is_empty() => {
            select.from.insert(0, event_rows());
            Ok(())
        }
        SetExpr::Query(inner) => join_query(inner),
        _ => Err(Error::unsupported("a set operation, a locking clause or several rows of VALUES in a rule")
            .at(query.at)),
    }
}

/// One row of VALUES becomes a SELECT, without the columns that get their defaults.
fn join_insert(binder: &Binder<'_>, insert: &mut ast::Insert) -> Result<()> {
    let mut row = match &mut insert.source {
        InsertSource::Query(query) => match plain_values(query) {
            Some([row]) => row.clone(),
            _ => return join_query(query),
        },
        InsertSource::Defaults | InsertSource::Materialized => Vec::new(),
    };
    let is_given = |cell: &ast::Expr| !matches!(cell.kind, ExprKind::Default);
    if !row.iter().all(is_given) {
        if insert.columns.is_empty() {
            let table = binder.names().table(&insert.table)?;
            insert.columns = table
                .visible()
                .take(row.len())
                .map(|(_, column)| Name { text: column.name.clone(), at: 0 })
                .collect();
        }
        if insert.columns.len() != row.len()
            || !insert.parts.is_empty()
            || row.iter().any(crate::bind::expressions::row::is_star)
        {
            return Err(Error::unsupported(
                "DEFAULT in a rule's VALUES that has not one value for each column",
            )
            .at(insert.table.at));
        }
        let mut cells = row.iter();
        insert.columns.retain(|_| cells.next().is_some_and(is_given));
        row.retain(is_given);
    }
    let mut query = select_of(&row, insert.table.at);
    join_query(&mut query)?;
    insert.source = InsertSource::Query(Box::new(query));
    Ok(())
}

impl DmlBinder<'_, '_> {
    /// The RETURNING of the statement that an action replaces. To it, the action's own list (`values`) is like a view over the action's table.
    pub(in crate::bind::writes) fn returning_of_origin(
        &mut self,
        origin: &Origin,
        values: Vec<Expr>,
        of_action: &TableScope,
        versions: &Versions,
    ) -> Result<Returning> {
        let table = &origin.table;
        let (name, alias) = origin.target();
        let clause =
            origin.statement.copy_of_rows().and_then(|mut statement| returning_mut(&mut statement)?.take());
        let clause = clause.ok_or_else(|| Error::internal("an action returns rows that nobody wants"))?;
        if !origin.with().is_empty() {
            return Err(Error::unsupported("WITH before a statement whose RETURNING a rule gives"));
        }
        let refusal = || Error::unsupported("RETURNING of other columns than those that a rule returns");
        origin.bind(self.binder, |binder| {
            let is_through_view = binder
                .catalog
                .view(&binder.names().stored(&name.text))
                .is_some_and(|view| view.id != table.id.0);
            if is_through_view || values.len() != table.visible().count() {
                return Err(refusal());
            }
            let mut scope =
                TableScope::new(binder, table, &alias.map_or_else(|| name.own(), Name::clone).text);
            Rc::make_mut(&mut scope.scope).stored.clear();
            for ((ordinal, column), value) in table.visible().zip(values) {
                scope
                    .computed
                    .push((scope.ids[ordinal], binder.coerce(value, column.ty, CastContext::Assignment, 0)?));
            }
            scope.ids.clone_from(&of_action.ids);
            // The statement was bound before, so a name that is missing now is one of its FROM.
            DmlBinder::new(binder).returning(&scope, &scope.scope, &clause, versions).map_err(|error| {
                match error.code() {
                    SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_TABLE => refusal(),
                    _ => error,
                }
            })
        })
    }
}
