//! Binds the triggers that a change of rows may fire, and lets a view with INSTEAD OF triggers stand in for a table.

use crate::bind::access::Actor;
use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::composite::shape_by_id;
use crate::bind::writes::DmlBinder;
use crate::bind::writes::dml::{TableScope, without_positions};
use orrery_base::{Error, Result, SqlState, TreeId};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::moddatetime;
use orrery_expr::functions::records;
use orrery_expr::routine::{Routine, TriggerDescription};
use orrery_parse::ast::{self, Name};
use orrery_plan::logical::{ColumnId, Logical};
use orrery_plan::triggers::{BoundTrigger, TableTriggers};
use orrery_plan::{PartitionedChange, Relations};
use orrery_types::catalog::rules::RewriteRule;
use orrery_types::catalog::triggers::{AppliedTrigger, Firing, Operation, Timing, TriggerFunction};
use orrery_types::catalog::{Catalog, Column, Function, Language, Pseudo, Table, Use, ValueType, View};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names};
use std::sync::Arc;

pub(crate) const BUILT_IN_FUNCTIONS: [&str; 3] =
    ["suppress_redundant_updates_trigger", "tsvector_update_trigger", "tsvector_update_trigger_column"];

/// A table, or a table without rows that has a view's id and columns.
pub(crate) fn relation_as_table(catalog: &Catalog, id: u32) -> Option<Arc<Table>> {
    catalog.table_by_id(id).cloned().or_else(|| {
        let view = catalog.view_by_id(id)?;
        let columns = view.columns.iter().map(|it| Column::new(&it.name, it.ty)).collect();
        Some(Arc::new(Table {
            id: TreeId(id),
            tree: TreeId(id),
            name: view.name.clone(),
            columns,
            schema_version: Default::default(),
            primary_key: Default::default(),
            primary_key_name: Default::default(),
            row_id_sequence: Default::default(),
            indexes: Default::default(),
            checks: Default::default(),
            foreign_keys: Default::default(),
            inheritance: Default::default(),
            statistics: Default::default(),
            live_rows: Default::default(),
            placeholder_indexes: Default::default(),
            declared: Default::default(),
        }))
    })
}

/// What a WHEN condition is stored over.
pub(crate) fn rows_of_condition(relation: u32) -> [Column; 2] {
    ["old", "new"].map(|name| Column::new(name, SqlType::Record(relation)))
}

/// Of each table that has some.
pub fn truncate_triggers(catalog: &Catalog, tables: &[Arc<Table>]) -> Result<Vec<TableTriggers>> {
    let mut context = BindContext::new(catalog, &[], 0);
    tables
        .iter()
        .filter_map(|table| context.binder().table_triggers(table, &[Operation::Truncate]).transpose())
        .collect()
}

impl DmlBinder<'_, '_> {
    /// The foreign keys and triggers around a statement that does `operations` to `table`.
    pub(crate) fn relations_of_change(
        &mut self,
        table: &Arc<Table>,
        members: Option<&PartitionedChange>,
        operations: &[Operation],
    ) -> Result<Option<Arc<Relations>>> {
        let leaves = operations != [Operation::Insert];
        let mut relations = match members {
            Some(members) => self.relations_of(members, leaves)?,
            None => self.relations(table, leaves)?,
        };
        let any = &[Operation::Insert, Operation::Delete, Operation::Update][..];
        let mut tables = std::collections::BTreeMap::from([(table.id.0, (table.clone(), operations))]);
        tables.extend(
            members
                .iter()
                .flat_map(|it| it.tables.iter().chain(&it.later_chunks))
                .map(|it| (it.table().id.0, (it.table().clone(), if leaves { any } else { operations }))),
        );
        let related = relations.iter().flat_map(|it| it.tables.values());
        let referrers = std::collections::BTreeSet::from_iter(
            related.clone().flat_map(|it| &it.referrers).map(|it| it.table),
        );
        let mut cascaded = std::collections::BTreeSet::new();
        for reached in related.filter(|it| it.is_changed && referrers.contains(&it.table.id.0)) {
            let siblings = reached.root.iter().flat_map(|it| &it.tables).map(|it| it.table());
            cascaded.extend(siblings.clone().chain([&reached.table]).map(|it| it.id.0));
            tables.extend(siblings.chain([&reached.table]).map(|it| (it.id.0, (it.clone(), any))));
        }
        for (id, (table, operations)) in tables {
            if let Some(mut triggers) = self.binder.table_triggers(&table, operations)? {
                let user = self.catalog.access.of(id).owner;
                if cascaded.contains(&id) && user != self.binder.actor.user {
                    let owner = Actor { user, reader: user, ..self.binder.actor.clone() };
                    triggers.as_owner =
                        self.binder.acting_as(&owner).table_triggers(&table, operations)?.map(Box::new);
                }
                Arc::make_mut(relations.get_or_insert_default()).triggers.insert(id, triggers);
            }
        }
        Ok(relations)
    }

    /// The view as a table, if triggers or rules carry out these operations on it. Errors: 0A000 if they carry out only a part.
    pub(crate) fn view_as_target(
        &self,
        view: &View,
        operations: &[Operation],
        at: u32,
    ) -> Result<Option<Arc<Table>>> {
        let is_replaced = |operation: &Operation| {
            let mut kinds = self.catalog.access.of(view.id).triggers.iter().map(|trigger| &trigger.kind);
            kinds.any(|kind| kind.timing == Timing::InsteadOf && kind.operations.contains(operation))
                || self.catalog.rules_for(view.id, *operation).any(RewriteRule::replaces_statement)
        };
        // A new rule may write to a view whose own rules come later.
        let defines_rule = self.binder.shared.rule_event.as_ref().is_some_and(|event| event.origin.is_none());
        if defines_rule || operations.iter().all(is_replaced) {
            return Ok(relation_as_table(self.catalog, view.id));
        }
        if operations.iter().any(|operation| self.catalog.rules_for(view.id, *operation).next().is_some()) {
            return Err(Error::unsupported(
                "a change through a view that has rules, but no unconditional INSTEAD rule",
            )
            .at(at));
        }
        if operations.iter().any(is_replaced) {
            return Err(Error::unsupported(
                "MERGE into a view with INSTEAD OF triggers for only some actions",
            )
            .at(at));
        }
        Ok(None)
    }

    /// The rows of such a view. Their keys are empty, and only tell MERGE that there is a row.
    pub(crate) fn rows_of_view(
        &mut self,
        view: &Arc<View>,
        scope: &TableScope,
        key: ColumnId,
    ) -> Result<Logical> {
        let query = self.binder.view_query(view, &Name { text: view.name.clone(), at: 0 })?;
        scope.ids.iter().for_each(|id| self.binder.shared.statement.columns[*id].origin = None);
        let columns =
            scope.ids.iter().zip(&query.output).map(|(id, given)| (*id, self.binder.column_expr(*given)));
        Ok(Logical::Extend {
            exprs: columns
                .chain([(key, Expr::Literal { value: Vec::<u8>::new().into(), ty: SqlType::Bytea })])
                .collect(),
            input: Box::new(query.root),
        })
    }
}

impl Binder<'_> {
    fn table_triggers(
        &mut self,
        table: &Arc<Table>,
        operations: &[Operation],
    ) -> Result<Option<TableTriggers>> {
        let applies = |it: &AppliedTrigger<'_>| {
            it.firing != Firing::Disabled
                && it.trigger.kind.operations.iter().any(|it| operations.contains(it))
        };
        let all = self
            .catalog
            .triggers_of(table.id.0)
            .into_iter()
            .filter(applies)
            .map(|it| self.bound_trigger(table, it).map(Arc::new))
            .collect::<Result<Vec<_>>>()?;
        Ok((!all.is_empty()).then(|| TableTriggers { table: table.clone(), all, as_owner: None }))
    }

    fn bound_trigger(
        &mut self,
        table: &Table,
        AppliedTrigger { owner, trigger, firing }: AppliedTrigger<'_>,
    ) -> Result<BoundTrigger> {
        let (catalog, kind) = (self.catalog, trigger.kind.clone());
        let function = match &trigger.function {
            TriggerFunction::BuiltIn(name) => Arc::new(built_in_function(name, &kind.arguments)?),
            // Above READ COMMITTED, triggers may be newer than the snapshot's functions.
            TriggerFunction::User(id) => catalog.functions.get(id).cloned().ok_or_else(|| {
                Error::new(
                    SqlState::SERIALIZATION_FAILURE,
                    "could not serialize access due to a concurrent change of the table's triggers",
                )
            })?,
        };
        let mut columns: Vec<usize> = trigger
            .columns
            .iter()
            .filter_map(|it| table.column(catalog.attribute_name(owner, *it as u32)?))
            .collect();
        // A generated column is updated with those that it is computed from.
        let inputs =
            columns.iter().filter_map(|it| table.columns[*it].generated.as_ref()).flat_map(|it| it.uses());
        columns.extend(Vec::from_iter(
            inputs.filter_map(|it| if let Use::OwnColumn(name) = it { table.column(&name) } else { None }),
        ));
        let tree = trigger.condition.as_ref().map(orrery_parse::stored::expression).transpose()?;
        let condition =
            tree.map(|it| self.trigger_condition(owner, table, &it).map(without_positions)).transpose()?;
        let description = Arc::new(TriggerDescription {
            name: trigger.name.as_str().into(),
            timing: kind.timing.name(),
            is_for_row: kind.is_for_row,
            table_oid: crate::system::oids::of(table.id.0),
            table_name: names::last(&table.name).into(),
            table_schema: catalog.schema_name(&table.name).into(),
            arguments: kind.arguments.clone(),
        });
        let routine = Routine {
            function,
            arg_types: Vec::new(),
            collation: Default::default(),
            result: SqlType::Record(table.id.0),
            fields: None,
            transition_names: kind.transition_names.clone(),
        };
        Ok(BoundTrigger {
            kind,
            table: table.id.0,
            owner,
            columns,
            condition,
            firing,
            callee: Arc::new(self.callee(routine)),
            description,
        })
    }

    /// Binds the WHEN of a trigger on `owner` over the old and the new columns of `table`, which is that or one of its partitions.
    pub(crate) fn trigger_condition(&self, owner: u32, table: &Table, tree: &ast::Expr) -> Result<Expr> {
        // It is evaluated outside of any plan, so it gets a binder of its own, and functions with queries in them are run.
        let mut context = BindContext::new(self.catalog, &[], 0);
        (context.actor, context.reading, context.shared.inlines_nothing) =
            (self.actor.clone(), self.reading, true);
        context.reading.is_stored = !self.reading.defines;
        let binder = &mut context.binder();
        let scope = binder.row_scope(&table.name, &rows_of_condition(owner));
        let bound = binder.in_clause("trigger WHEN conditions", |it| it.condition(&scope, tree, "WHEN"))?;
        if !binder.shared.statement.subqueries.is_empty() {
            return Err(Error::unsupported("a lookup in the catalog in a trigger's WHEN condition"));
        }
        let shape = shape_by_id(self.catalog, owner).unwrap_or_default();
        let mut row = |offset: usize| {
            let value = |(name, ty): &(String, SqlType)| {
                table
                    .column(name)
                    .map_or(crate::bind::null(*ty), |it| Expr::Column { id: offset + it, ty: *ty })
            };
            binder.make_row(
                shape.iter().map(|it| it.0.clone()).collect(),
                shape.iter().map(value).collect(),
                owner,
                0,
            )
        };
        let rows = [row(0)?, row(table.columns.len())?];
        let mut bound = bound.replace_columns(&|id| {
            scope.columns.iter().position(|it| it.id == id).map(|side| rows[side].clone())
        });
        select_fields(&mut bound);
        Ok(bound)
    }
}

/// Replaces the field of a row that is built in place by the column itself.
fn select_fields(expr: &mut Expr) {
    expr.children_mut(select_fields);
    if let Expr::Call { function, args, .. } = expr
        && std::ptr::eq(*function, &records::FIELD)
        && let [Expr::Call { function, args: fields, .. }, Expr::Literal { value: Datum::Int4(place), .. }] =
            &args[..]
        && std::ptr::eq(*function, &records::ROW)
    {
        *expr = fields[*place as usize + 1].clone();
    }
}

fn built_in_function(name: &str, arguments: &[String]) -> Result<Function> {
    let field = |column: &String| format!("NEW.\"{}\"", column.replace('"', "\"\""));
    let statement = match arguments {
        _ if name == BUILT_IN_FUNCTIONS[0] => "IF NEW::text = OLD::text THEN RETURN NULL; END IF".to_owned(),
        [column] if name == moddatetime::FUNCTION => format!(
            "IF (TG_WHEN, TG_OP, TG_LEVEL) <> ('BEFORE', 'UPDATE', 'ROW') THEN
                RAISE internal_error USING MESSAGE = 'moddatetime must be fired before an update, for each row';
            END IF; {} := pg_catalog.now()",
            field(column)
        ),
        _ if name == moddatetime::FUNCTION => {
            return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("{name} takes the name of one column")));
        }
        [vector, configuration, texts @ ..] if !texts.is_empty() => {
            let configuration = if name == BUILT_IN_FUNCTIONS[2] {
                field(configuration)
            } else {
                format!("'{}'", configuration.replace('\'', "''"))
            };
            format!(
                "{} := pg_catalog.to_tsvector({configuration}, pg_catalog.concat_ws(' ', {}))",
                field(vector),
                Vec::from_iter(texts.iter().map(field)).join(", ")
            )
        }
        _ => {
            return Err(Error::new(
                SqlState::INVALID_PARAMETER_VALUE,
                format!("{name} takes a tsvector column, a configuration and text columns"),
            ));
        }
    };
    Ok(Function::anonymous(
        name,
        &[],
        ValueType::Pseudo(Pseudo::Trigger),
        Language::Plpgsql,
        &format!("BEGIN {statement}; RETURN NEW; END"),
    ))
}
