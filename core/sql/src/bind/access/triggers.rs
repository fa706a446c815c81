//! CREATE, ALTER and DROP TRIGGER.

use super::Edit;
use crate::bind::stored::Place;
use crate::bind::writes::dml::target_columns;
use crate::bind::writes::triggers::{BUILT_IN_FUNCTIONS, relation_as_table, rows_of_condition};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::extensions::moddatetime;
use orrery_parse::ast::{CreateTrigger, Expr, ExprKind, Name, Objects, TriggerChange};
use orrery_parse::walk::{Node, walk};
use orrery_types::catalog::access::{ObjectKind, Privileges};
use orrery_types::catalog::triggers::{Firing, Operation, Timing, Trigger, TriggerFunction, TriggerKind};
use orrery_types::catalog::{Definition, Table};
use orrery_types::names;

impl Edit<'_> {
    pub(super) fn trigger(&mut self, name: &Name, relation: &Name, change: &TriggerChange) -> Result<()> {
        let outcome =
            self.objects(&Objects::Named(ObjectKind::Table, vec![relation.clone()])).and_then(|found| {
                let table = relation_as_table(self.catalog, found[0].id)
                    .filter(|it| !self.catalog.materialized.contains_key(&it.id.0));
                let table = table.ok_or_else(|| {
                    Error::new(
                        SqlState::WRONG_OBJECT_TYPE,
                        format!("relation \"{}\" cannot have triggers", relation.text),
                    )
                })?;
                self.change_trigger(&table, &name.text, change)
            });
        outcome
            .or_else(|error| self.skip_if(matches!(change, TriggerChange::Drop { if_exists: true }), error))
    }

    fn change_trigger(&mut self, table: &Table, name: &str, change: &TriggerChange) -> Result<()> {
        let (id, mut all) = (table.id.0, self.access.of(table.id.0).triggers.clone());
        let error = |code, name: &str, what| {
            Error::new(code, format!("trigger \"{name}\" for relation \"{}\" {what}", table.name))
        };
        let replaces = !matches!(change, TriggerChange::Create(create) if !create.or_replace);
        let old = all.iter().position(|it| replaces && it.name == name).map(|place| all.remove(place));
        if old.is_some() {
            self.catalog.require_owner(id)?;
        }
        let new = match (change, old) {
            (TriggerChange::Create(_), Some(old)) if old.kind.constraint.is_some() => {
                return Err(error(SqlState::DUPLICATE_OBJECT, name, "is a constraint trigger"));
            }
            (TriggerChange::Create(create), old) => Some(self.new_trigger(table, name, create, old)?),
            (_, None) if self.catalog.triggers_of(id).iter().any(|it| it.trigger.name == name) => {
                return Err(error(
                    SqlState::DEPENDENT_OBJECTS_STILL_EXIST,
                    name,
                    "belongs to the partitioned table",
                ));
            }
            (_, None) => return Err(error(SqlState::UNDEFINED_OBJECT, name, "does not exist")),
            (TriggerChange::Rename(to), Some(old)) => Some(Trigger { name: to.text.clone(), ..old }),
            (TriggerChange::Comment(text), Some(old)) => {
                Some(Trigger { comment: text.clone().filter(|it| !it.is_empty()), ..old })
            }
            (TriggerChange::Drop { .. }, _) => None,
        };
        let partitions = if table.is_partitioned() { self.catalog.descendants(table) } else { Vec::new() };
        if let Some(new) = new {
            let reached = partitions.iter().filter(|_| new.kind.is_for_row).map(|it| it.id.0).chain([id]);
            if reached
                .flat_map(|id| self.catalog.triggers_of(id))
                .any(|it| it.trigger.name == new.name && it.trigger.id != new.id)
            {
                return Err(error(SqlState::DUPLICATE_OBJECT, &new.name, "already exists"));
            }
            all.insert(all.partition_point(|it| it.name < new.name), new);
        }
        self.redefined = partitions.iter().map(|it| it.id.0).chain([id]).collect();
        self.access.update(id, |it| it.triggers = all);
        Ok(())
    }

    fn new_trigger(
        &mut self,
        table: &Table,
        name: &str,
        create: &CreateTrigger,
        old: Option<Trigger>,
    ) -> Result<Trigger> {
        self.context().binder().access().require(table.id.0, ObjectKind::Table, Privileges::TRIGGER)?;
        check_kind(table, self.catalog.table_by_id(table.id.0).is_none(), create)?;
        Ok(Trigger {
            id: old.as_ref().map_or_else(|| self.new_id(), |it| it.id),
            name: name.to_owned(),
            kind: create.kind.clone(),
            columns: if create.columns.is_empty() {
                Vec::new()
            } else {
                target_columns(table, &create.columns)?
            },
            condition: create
                .condition
                .as_ref()
                .map(|it| self.trigger_condition(table, &create.kind, it.clone()))
                .transpose()?,
            function: self.trigger_function(&create.function)?,
            firing: Firing::Origin,
            partition_firings: Vec::new(),
            comment: old.and_then(|it| it.comment),
        })
    }

    fn trigger_function(&self, name: &Name) -> Result<TriggerFunction> {
        let (mut context, own) = (self.context(), name.own().text);
        let binder = context.binder();
        let function =
            match binder.names().users_functions(&name.text).into_iter().find(|it| it.inputs().is_empty()) {
                Some(found) => found,
                None if BUILT_IN_FUNCTIONS.contains(&own.as_str())
                    || own == moddatetime::FUNCTION
                        && binder.catalog.extensions.contains_key(moddatetime::EXTENSION.name) =>
                {
                    return Ok(TriggerFunction::BuiltIn(own));
                }
                None => {
                    return Err(Error::new(
                        SqlState::UNDEFINED_FUNCTION,
                        format!("function {}() does not exist", names::shown(&name.text)),
                    ));
                }
            };
        if !function.returns_trigger() {
            return Err(Error::new(
                SqlState::INVALID_OBJECT_DEFINITION,
                format!("function {own} must return type trigger"),
            ));
        }
        binder.access().require_usage(&function.name)?;
        binder
            .access()
            .require(function.id, ObjectKind::Function, Privileges::EXECUTE)
            .map(|()| TriggerFunction::User(function.id))
    }

    fn trigger_condition(&self, table: &Table, kind: &TriggerKind, mut tree: Expr) -> Result<Definition> {
        let mut has_subquery = false;
        walk(Node::Expr(&mut tree), &mut |node| match node {
            Node::Expr(expr) => {
                if let ExprKind::Column { table: Some(row), name } = expr.kind.clone() {
                    expr.kind = ExprKind::Field {
                        input: Box::new(Expr {
                            kind: ExprKind::Column { table: None, name: row },
                            at: expr.at,
                        }),
                        name,
                    };
                }
            }
            _ => has_subquery = true,
        });
        if has_subquery {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "cannot use subquery in trigger WHEN condition",
            ));
        }
        let mut context = self.context();
        (context.actor.is_checked, context.reading.defines) = (false, true);
        let (binder, width) = (&mut context.binder(), table.columns.len());
        let bound = binder.trigger_condition(table.id.0, table, &tree)?;
        let refusals = [
            (!kind.is_for_row && bound.has_columns(), "statement", "column values"),
            (
                kind.operations.contains(&Operation::Insert) && !bound.columns_all(|id| id >= width),
                "INSERT",
                "OLD values",
            ),
            (
                kind.operations.contains(&Operation::Delete) && !bound.columns_all(|id| id < width),
                "DELETE",
                "NEW values",
            ),
            (
                kind.timing == Timing::Before
                    && !bound.columns_all(|id| id < width || table.columns[id - width].generated.is_none()),
                "BEFORE",
                "NEW generated columns",
            ),
        ];
        if let Some((_, which, what)) = refusals.into_iter().find(|it| it.0) {
            return Err(Error::new(
                SqlState::INVALID_OBJECT_DEFINITION,
                format!("{which} trigger's WHEN condition cannot reference {what}"),
            ));
        }
        binder.resolve_expression(&tree, Place::Row(&table.name, &rows_of_condition(table.id.0)))
    }
}

/// Errors: 42809, 0A000 or 42P17 for clauses that do not go together.
fn check_kind(
    table: &Table,
    is_view: bool,
    CreateTrigger { kind, columns, condition, .. }: &CreateTrigger,
) -> Result<()> {
    let (is_instead, truncates, [old, new]) = (
        kind.timing == Timing::InsteadOf,
        kind.operations.contains(&Operation::Truncate),
        &kind.transition_names,
    );
    let has_transition = old.is_some() || new.is_some();
    let of_relation = [
        (!is_view && is_instead, "Tables cannot have INSTEAD OF triggers."),
        (is_view && !is_instead && kind.is_for_row, "Views cannot have row-level BEFORE or AFTER triggers."),
        (is_view && truncates, "Views cannot have TRUNCATE triggers."),
        (is_view && has_transition, "Triggers on views cannot have transition tables."),
    ];
    if let Some((_, detail)) = of_relation.into_iter().find(|it| it.0) {
        return Err(Error::new(
            SqlState::WRONG_OBJECT_TYPE,
            format!("\"{}\" is a {}", table.name, if is_view { "view" } else { "table" }),
        )
        .with_detail(detail));
    }
    let (unsupported, invalid) = (SqlState::FEATURE_NOT_SUPPORTED, SqlState::INVALID_OBJECT_DEFINITION);
    let is_in_hierarchy = table.is_partitioned() || !table.inheritance.parents.is_empty();
    let refusals = [
        (truncates && kind.is_for_row, unsupported, "TRUNCATE FOR EACH ROW triggers are not supported"),
        (is_instead && !kind.is_for_row, unsupported, "INSTEAD OF triggers must be FOR EACH ROW"),
        (is_instead && condition.is_some(), unsupported, "INSTEAD OF triggers cannot have WHEN conditions"),
        (is_instead && !columns.is_empty(), unsupported, "INSTEAD OF triggers cannot have column lists"),
        (
            has_transition && kind.is_for_row && is_in_hierarchy,
            unsupported,
            "ROW triggers with transition tables are not supported on partitioned or inheriting tables",
        ),
        (
            has_transition && kind.timing != Timing::After,
            invalid,
            "transition table name can only be specified for an AFTER trigger",
        ),
        (
            has_transition && truncates,
            unsupported,
            "TRUNCATE triggers with transition tables are not supported",
        ),
        (
            has_transition && kind.operations.len() > 1,
            unsupported,
            "transition tables cannot be specified for triggers with more than one event",
        ),
        (
            has_transition && !columns.is_empty(),
            unsupported,
            "transition tables cannot be specified for triggers with column lists",
        ),
        (
            new.is_some() && kind.operations == [Operation::Delete],
            invalid,
            "NEW TABLE can only be specified for an INSERT or UPDATE trigger",
        ),
        (
            old.is_some() && kind.operations == [Operation::Insert],
            invalid,
            "OLD TABLE can only be specified for a DELETE or UPDATE trigger",
        ),
        (has_transition && old == new, invalid, "OLD TABLE name and NEW TABLE name cannot be the same"),
    ];
    refusals.into_iter().find(|it| it.0).map_or(Ok(()), |(_, code, message)| Err(Error::new(code, message)))
}
