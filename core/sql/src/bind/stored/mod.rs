//! Stored definitions: resolves an expression, a query or a function's body once, into a [`Definition`], and prints it back.
//!
//! 1. [`number`] gives each node of a copy of the syntax tree a position of its own.
//! 2. The binder binds that copy, and tells a [`record::Recorder`] what each name meant.
//! 3. [`rewrite`] replaces the names by references, expands stars and fixes constants; [`annotate`] adds the implicit casts.
//! 4. [`print`] serializes the tree. The result is parsed and bound once more, so that nothing is stored that cannot be used.
//!
//! The callers have bound the original tree before, so errors of the user's are reported with their positions there.

mod annotate;
pub(crate) mod implied;
mod migrate;
mod number;
pub mod print;
pub(crate) mod record;
pub(crate) mod reshape;
mod rewrite;
mod targets;

pub(crate) use migrate::{as_format_3, resolve_old_texts};
pub(crate) use rewrite::named_object;

use crate::bind::binder::{BindContext, Binder};
use crate::bind::definitions::user_types::value_scope;
use crate::bind::queries::scope::Scope;
use crate::bind::state::Reading;
use orrery_base::{Error, Result};
use orrery_parse::ast::{self, Statement};
use orrery_parse::walk::Node;
use orrery_parse::{Parsed, stored};
use orrery_types::catalog::triggers::Operation;
use orrery_types::catalog::{Column, Definition, Function, Table};
use orrery_types::{CastContext, SqlType};
use record::Recorder;
use rewrite::OwnRow;
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

/// What an expression may name, and what it is assigned to.
#[derive(Clone, Copy)]
pub(crate) enum Place<'p> {
    /// A default of this type; `Unknown` where the type is polymorphic.
    Default(SqlType),
    /// A check, a generated column, an index expression or a partition key: the table's name and columns.
    Row(&'p str, &'p [Column]),
    /// A check of a domain over this type.
    Domain(SqlType),
    Policy(&'p Arc<Table>),
    /// The condition of a rule.
    Rule(&'p Arc<Table>, Operation),
}

impl Binder<'_> {
    /// Errors: those of binding, without positions; 0A000 for what cannot be stored.
    pub(crate) fn resolve_expression(&self, tree: &ast::Expr, place: Place<'_>) -> Result<Definition> {
        let mut tree = tree.clone();
        let own = if matches!(place, Place::Policy(_)) { OwnRow::Range } else { OwnRow::ByName };
        self.expand_graph_tables(Node::Expr(&mut tree))?;
        let ranges = number::number(Node::Expr(&mut tree));
        let recorder = Rc::<RefCell<Recorder>>::default();
        unplaced(self.recording(&recorder).binder().bind_at(&tree, place, false))?;
        let recorder = recorder.take();
        recorder.share_repeated(Node::Expr(&mut tree));
        annotate::literal(&recorder, &mut tree);
        rewrite::rewrite(Node::Expr(&mut tree), &recorder, ranges, self.names(), own)?;
        let definition = print::stored_expression(self.catalog, &tree);
        let again = stored::expression(&definition);
        verified(again.and_then(|it| self.recording(&Rc::default()).binder().bind_at(&it, place, true)))?;
        Ok(definition)
    }

    /// The same of a view's query.
    pub(crate) fn resolve_query(&self, query: &ast::Query) -> Result<Definition> {
        self.resolve_statements(vec![Statement::Query(query.clone())], &|statement, recorder| {
            let Statement::Query(query) = &**statement else {
                return Err(Error::internal("a view that is no query"));
            };
            let mut context = self.recording(recorder);
            context.shared.keys.are_wanted = true;
            context.binder().query(query).map(drop)
        })
    }

    /// The same of a body that is written as RETURN or BEGIN ATOMIC. PostgreSQL has none with polymorphic parameters, or with other
    /// statements than queries and changes of rows: such a body stays a text.
    pub(crate) fn resolve_body(&self, function: &Function) -> Result<Definition> {
        let parsed = orrery_parse::statements(function.body.code())?;
        let copies: Option<Vec<Statement>> = parsed.iter().map(|it| it.statement.copy_of_rows()).collect();
        let is_polymorphic = function.parameters.iter().any(|it| it.ty.is_polymorphic());
        let (Some(copies), Some(model), false) = (copies, parsed.first(), is_polymorphic) else {
            return Ok(function.body.clone());
        };
        self.resolve_statements(copies, &|statement, recorder| {
            let parsed =
                Parsed { statement: statement.clone(), text: function.body.code().into(), ..model.clone() };
            self.recording(recorder).binder().bind_statement_of(function, parsed)
        })
    }

    pub(crate) fn resolve_statements(
        &self,
        statements: Vec<Statement>,
        bind: &BindStatement<'_>,
    ) -> Result<Definition> {
        let mut resolved = Vec::with_capacity(statements.len());
        for mut statement in statements {
            self.expand_graph_tables(Node::Statement(&mut statement))?;
            let ranges = number::number(Node::Statement(&mut statement));
            let (recorder, numbered) = (Rc::<RefCell<Recorder>>::default(), Arc::new(statement));
            unplaced(bind(&numbered, &recorder))?;
            let mut statement =
                numbered.copy_of_rows().ok_or_else(|| Error::internal("not a statement of rows"))?;
            recorder.borrow().share_repeated(Node::Statement(&mut statement));
            let root = Node::Statement(&mut statement);
            rewrite::rewrite(root, &recorder.take(), ranges, self.names(), OwnRow::ByPlace)?;
            targets::name_inserted_columns(Node::Statement(&mut statement), self.catalog);
            resolved.push(statement);
        }
        let definition = print::stored_statements(self.catalog, &resolved);
        let again = stored::statements(&definition);
        verified(again.and_then(|all| all.iter().try_for_each(|it| bind(&it.statement, &Rc::default()))))?;
        Ok(definition)
    }

    /// A context that resolves names as this binder does, and checks no privileges.
    pub(super) fn recording(&self, recorder: &Rc<RefCell<Recorder>>) -> BindContext<'_> {
        let mut context = BindContext::new(self.catalog, &[], 0);
        context.actor = self.access().onlooker();
        context.reading = Reading { defines: true, mark: None, ..self.reading };
        context.views = self.views.to_vec();
        context.shared.limits = self.shared.limits.clone();
        context.shared.recorder = Some(recorder.clone());
        context
    }

    fn bind_at(&mut self, tree: &ast::Expr, place: Place<'_>, is_resolved: bool) -> Result<()> {
        let scope = match place {
            Place::Policy(table) => return self.policy_condition(table, tree, is_resolved).map(drop),
            Place::Rule(table, operation) => return self.check_rule_condition(table, operation, tree),
            Place::Default(_) => Rc::new(Scope::default()),
            Place::Row(table, columns) => self.row_scope(table, columns),
            Place::Domain(base) => value_scope(self.column(base.layout()), base.layout()),
        };
        let value = self.expr(&scope, tree)?;
        if let (Place::Default(ty), SqlType::Unknown) = (place, value.ty())
            && ty != SqlType::Unknown
        {
            // It records the literal's type and value. A value that does not fit is refused when it is used.
            drop(self.coerce(value, ty, CastContext::Assignment, tree.at));
        }
        Ok(())
    }
}

type BindStatement<'f> = dyn Fn(&Arc<Statement>, &Rc<RefCell<Recorder>>) -> Result<()> + 'f;

fn unplaced(outcome: Result<()>) -> Result<()> {
    outcome.map_err(|error| error.moved_to(None))
}

fn verified(outcome: Result<()>) -> Result<()> {
    outcome.map_err(|error| {
        let cause = orrery_types::names::shown(error.message()).into_owned();
        Error::unsupported("storing this definition")
            .with_detail(format!("Once resolved, it fails: {cause}."))
    })
}
