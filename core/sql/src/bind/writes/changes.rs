//! INSERT, UPDATE, DELETE and MERGE in WITH. Each is a statement of its own, run once; all see the rows as they were before, and of each
//! other what RETURNING gives. So is a query in WITH that is used twice, if it is volatile or too large; the others are put in place of their names.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::logical::{Action, LogicalChange, LogicalPlan};
use crate::bind::queries::from::rename_fields;
use crate::bind::writes::DmlBinder;
use orrery_base::{Error, Result, TreeId};
use orrery_parse::ast::{self, CommonTable};
use orrery_plan::logical::Query;
use orrery_plan::{Change, Field, Member, Statement, With};
use orrery_types::LogicalType;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The numbers of working tables from here on are those of changes, below those of recursions.
const FIRST_WORKING: usize = 1 << 20;

/// A part of the statement in WITH, as what follows it sees it.
#[derive(Clone)]
pub(crate) struct ChangeName {
    /// Its place in the parsed statement.
    query: Arc<ast::Query>,
    working: usize,
    /// What it gives; `None`: a change without RETURNING.
    fields: Option<(Vec<Field>, Vec<LogicalType>)>,
}

impl<'a> Binder<'a> {
    /// Binds a change, which the names of WITH known so far are visible to. Errors: 0A000 below the top of a statement.
    pub(crate) fn bind_change(
        &mut self,
        definition: &CommonTable,
        change: &Arc<ast::Statement>,
        is_top: bool,
    ) -> Result<()> {
        if !is_top {
            let what = "data-modifying statement in WITH below the top of a statement";
            return Err(Error::unsupported(what).at(definition.name.at));
        }
        let mut part = self.part();
        let binder = &mut part.binder();
        let plan = match &**change {
            ast::Statement::Insert(insert) => DmlBinder::new(binder).insert(insert)?,
            ast::Statement::Update(update) => DmlBinder::new(binder).update(update)?,
            ast::Statement::Delete(delete) => DmlBinder::new(binder).delete(delete)?,
            ast::Statement::Merge(merge) => DmlBinder::new(binder).merge(merge)?,
            _ => return Err(Error::internal("a change in WITH of another kind")),
        };
        self.add_part(definition, plan)?;
        Ok(())
    }

    /// Binds a query of the statement's own WITH as a part of its own, if it is one of those that must not run twice.
    pub(crate) fn bind_repeated(&mut self, definition: &CommonTable) -> Result<()> {
        if !self.shared.with.uses.is_repeated(&definition.query) {
            return Ok(());
        }
        let mut part = self.part();
        let binder = &mut part.binder();
        let query = binder.cte_query(self.ctes.len() - 1, definition.name.at)?;
        self.add_part(definition, LogicalPlan::new(binder, Action::Query(query), None)?)?;
        Ok(())
    }

    /// A context for a part of WITH, which has columns and subqueries of its own.
    pub(super) fn part(&self) -> BindContext<'a> {
        let mut part = BindContext::new(self.catalog, &[], 0);
        part.shared.parameters.types.clone_from(&self.shared.parameters.types);
        part.shared.parameters.read.clone_from(&self.shared.parameters.read);
        part.shared.limits = self.shared.limits.clone();
        part.reading.format = self.reading.format;
        part.reading.inlining = self.reading.inlining;
        part.shared.signature.clone_from(&self.shared.signature);
        part.shared.keys.are_wanted = self.shared.keys.are_wanted;
        part.shared.called.clone_from(&self.shared.called);
        part.shared.with.is_part = true;
        part.ctes.clone_from(self.ctes);
        part.shared.with.uses.clone_from(&self.shared.with.uses);
        part.shared.with.own.clone_from(&self.shared.with.own);
        part.shared.with.change_names.clone_from(&self.shared.with.change_names);
        part
    }

    fn add_part(&mut self, definition: &CommonTable, plan: LogicalPlan) -> Result<()> {
        // Each part has copied the names of those before it.
        self.shared.limits.governor.spend(256 * self.shared.with.changes.len())?;
        self.shared.parameters.types.clone_from(&plan.param_types);
        let fields = plan.fields();
        let working = FIRST_WORKING + self.shared.with.changes.len();
        self.shared.with.change_names.push(ChangeName { query: definition.query.clone(), working, fields });
        self.shared.with.changes.push(LogicalChange { name: definition.name.text.clone(), working, plan });
        Ok(())
    }

    /// What a part gave, in place of its name; `None`: the name is that of a query put in place. Errors: 0A000 for a change without
    /// RETURNING.
    pub(crate) fn rows_of_part(&mut self, definition: &CommonTable) -> Result<Option<Query>> {
        let known = self
            .shared
            .with
            .change_names
            .iter()
            .find(|it| Arc::ptr_eq(&it.query, &definition.query))
            .cloned();
        let Some(ChangeName { query: _, working, fields }) = known else {
            if definition.change.is_some() {
                return Err(Error::internal("a change in WITH was not bound"));
            }
            return Ok(None);
        };
        let Some((fields, types)) = fields else {
            let what = format!("WITH query \"{}\" without a RETURNING clause", definition.name.text);
            return Err(Error::unsupported(what).at(definition.name.at));
        };
        let mut query = self.working_rows(working, fields, &types);
        if definition.change.is_some() {
            rename_fields(&mut query, &definition.name, &definition.columns)?;
        }
        Ok(Some(query))
    }
}

/// The whole statement. As in PostgreSQL, the changes whose rows the statement after WITH reads run before it, in the order in
/// which it comes to them, and the others after it, the last one first.
pub(crate) fn with_changes(changes: Vec<Change>, main: Statement) -> Statement {
    if changes.is_empty() {
        return main;
    }
    let shares_tables = shares_tables(&changes, &main);
    let mut order = Order { is_placed: vec![false; changes.len()], places: Vec::new() };
    order.place_read(&changes, &main);
    let before_count = order.places.len();
    for place in (0..changes.len()).rev() {
        if !matches!(changes[place].statement, Statement::Query(_)) {
            order.place(&changes, place);
        }
    }
    let mut changes: Vec<Option<Change>> = changes.into_iter().map(Some).collect();
    let mut before: Vec<Change> = order.places.iter().filter_map(|place| changes[*place].take()).collect();
    let after = before.split_off(before_count);
    Statement::With(Box::new(With { before, main, after, shares_tables, rewritten: None }))
}

/// In which order changes run.
struct Order {
    is_placed: Vec<bool>,
    places: Vec<usize>,
}

impl Order {
    /// Puts a change after those that it reads.
    fn place(&mut self, changes: &[Change], place: usize) {
        if !std::mem::replace(&mut self.is_placed[place], true) {
            self.place_read(changes, &changes[place].statement);
            self.places.push(place);
        }
    }

    fn place_read(&mut self, changes: &[Change], reader: &Statement) {
        for working in reader.source().working_tables() {
            if let Some(place) = changes.iter().position(|change| change.working == working) {
                self.place(changes, place);
            }
        }
    }
}

/// Whether a row may be changed by two parts, or locked by one and changed by another.
fn shares_tables(changes: &[Change], main: &Statement) -> bool {
    let mut seen: BTreeMap<TreeId, bool> = BTreeMap::new();
    changes.iter().map(|change| &change.statement).chain([main]).any(|part| {
        let members = part.members().into_iter().flat_map(|members| &members.tables);
        let own: BTreeSet<TreeId> = match part {
            Statement::Query(plan) => BTreeSet::from_iter(plan.locked_tables()),
            _ => BTreeSet::from_iter(
                part.target().into_iter().chain(members.map(Member::table)).map(|it| it.id),
            ),
        };
        // New rows only: no part sees those of another.
        let adds = matches!(part, Statement::Insert(insert) if insert.conflict_update.is_none());
        own.into_iter().any(|table| seen.insert(table, adds).is_some_and(|added| !(added && adds)))
    })
}
