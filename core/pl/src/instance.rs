//! A routine with its variables and its cached plans, and the start of a call.

use crate::control::Control;
use crate::fragments::Fragment;
use crate::row_changes::ResultChanges;
use crate::variables::{RowType, Slot};
use crate::{Host, Location, Resolver, Type};
use orrery_base::{Governor, Result};
use orrery_expr::routine::{Arguments, Routine, TriggerEvent};
use orrery_parse::Evaluation;
use orrery_parse::plpgsql::{self, Program, TriggerVariable, VariableType};
use orrery_types::array::ArrayValue;
use orrery_types::catalog::{Catalog, Language};
use orrery_types::columns::ColumnBuilder;
use orrery_types::datum::Datum;
use orrery_types::text::FormatSettings;
use orrery_types::{Collation, Reg, SqlType, names};
use std::collections::BTreeMap;
use std::sync::Arc;

/// It runs one call at a time. A recursion has one for each level.
pub struct Instance {
    pub(crate) routine: Arc<Routine>,
    pub(crate) program: Arc<Program>,
    pub(crate) resolver: &'static dyn Resolver,
    pub(crate) evaluation: Evaluation,
    name: Arc<str>,
    /// Empty until the types of the variables are resolved.
    pub(crate) slots: Vec<Slot>,
    /// The catalog under which that was done.
    pub(crate) typed_under: Option<Arc<Catalog>>,
    pub(crate) cache: Cache,
}

/// What depends on the catalog (PLI1).
#[derive(Default)]
pub(crate) struct Cache {
    under: Option<(Arc<Catalog>, FormatSettings)>,
    /// One for each of [`Program::sql`], then the conversions.
    pub(crate) fragments: Vec<Option<Box<Fragment>>>,
    /// The types from and to which each conversion goes.
    pub(crate) conversions: Vec<(SqlType, Type)>,
    pub(crate) row_types: BTreeMap<u32, Arc<RowType>>,
    pub(crate) result_row: Option<Arc<RowType>>,
    pub(crate) result_changes: Option<Arc<ResultChanges>>,
}

/// One call.
pub(crate) struct Call<'a> {
    pub(crate) own: &'a mut Instance,
    pub(crate) program: &'a Program,
    pub(crate) host: &'a mut dyn Host,
    /// The address of the running instruction.
    pub(crate) address: usize,
    pub(crate) stack: Vec<Control<'a>>,
    /// ROW_COUNT
    pub(crate) row_count: u64,
    /// Rows of a set that the host has not yet.
    pub(crate) pending_rows: Option<ColumnBuilder>,
}

impl Instance {
    /// Errors: those of the body's syntax.
    pub fn new(
        routine: Arc<Routine>,
        catalog: &Catalog,
        resolver: &'static dyn Resolver,
        governor: &Governor,
    ) -> Result<Instance> {
        let function = &*routine.function;
        let (program, name) = match function.language {
            Language::Sql => (
                plpgsql::of_statements(function, orrery_parse::stored::body(function)?),
                format!("SQL function \"{}\"", names::last(&function.name)),
            ),
            _ => {
                let name = if function.id == 0 { function.name.clone() } else { catalog.signature(function) };
                (plpgsql::compile(function, governor)?, format!("PL/pgSQL function {name}"))
            }
        };
        let (evaluation, slots, typed_under, cache) = Default::default();
        Ok(Instance {
            routine,
            program: Arc::new(program),
            resolver,
            evaluation,
            name: name.into(),
            slots,
            typed_under,
            cache,
        })
    }

    pub fn routine(&self) -> &Arc<Routine> {
        &self.routine
    }

    /// Returns the result. A set goes to [`Host::emit`] instead.
    pub async fn call(&mut self, host: &mut dyn Host, arguments: Arguments) -> Result<Datum> {
        let program = self.program.clone();
        let mut call = Call::new(self, &program, host)?;
        call.take_arguments(arguments);
        let result = match call.run().await {
            Ok(value) => call.for_caller(value).await,
            Err(error) => Err(error),
        };
        self.slots.iter_mut().for_each(|slot| slot.value = Datum::Null);
        result
    }
}

impl<'a> Call<'a> {
    pub(crate) fn new(
        own: &'a mut Instance,
        program: &'a Program,
        host: &'a mut dyn Host,
    ) -> Result<Call<'a>> {
        let mut call =
            Call { own, program, host, address: 0, stack: Vec::new(), row_count: 0, pending_rows: None };
        call.follow_catalog();
        if call.own.typed_under.as_ref().is_none_or(|it| !Arc::ptr_eq(it, call.host.catalog())) {
            call.resolve_types().map_err(|error| error.moved_to(None))?;
        }
        Ok(call)
    }

    /// PLI1
    pub(crate) fn follow_catalog(&mut self) {
        let (catalog, format) = (self.host.catalog(), self.host.format());
        if self.own.cache.under.as_ref().is_none_or(|it| !Arc::ptr_eq(&it.0, catalog) || it.1 != format) {
            let fragments = self.program.sql.iter().map(|_| None).collect();
            let cache = Cache { under: Some((catalog.clone(), format)), fragments, ..Cache::default() };
            if let Some((before, _)) = std::mem::replace(&mut self.own.cache, cache).under {
                self.follow_row_types(&before);
            }
        }
    }

    pub(crate) fn location(&self) -> Location {
        let (line, kind) = self.program.code.get(self.address).map_or((0, ""), |it| (it.line, it.kind));
        Location { routine: self.own.name.clone(), line, kind }
    }

    fn resolve_types(&mut self) -> Result<()> {
        self.own.slots.clear();
        (self.own.typed_under, self.own.cache.under) = (None, None);
        self.follow_catalog();
        for variable in &self.program.variables {
            let declared = match &variable.ty {
                VariableType::Parameter(place) => parameter_type(&self.own.routine, *place),
                VariableType::Named(name) => self.own.resolver.named_type(self.host.catalog(), name)?,
                VariableType::Like(other) => self.declared_type(other)?,
                VariableType::OfValue => SqlType::Unknown.into(),
                VariableType::Result | VariableType::Trigger(TriggerVariable::New | TriggerVariable::Old) => {
                    self.own.routine.result.into()
                }
                VariableType::Trigger(which) => trigger_variable_type(*which).into(),
            };
            let row = self.row_type(declared.ty);
            let collation = match (&variable.collation, &variable.ty) {
                (Some(name), _) => Collation::named(Some(name.as_str()).filter(|name| *name != "default")),
                (None, VariableType::Like(other)) => {
                    self.place(other).map(|(place, _)| place.logical_type(&self.own.slots).collation)?
                }
                (None, _) => self.own.routine.collation.clone(),
            };
            self.own.slots.push(Slot {
                declared,
                collation,
                ty: declared.ty.base_of_value(),
                row,
                remnants: None,
                value: Datum::Null,
            });
        }
        self.own.typed_under = Some(self.host.catalog().clone());
        self.follow_result_type();
        Ok(())
    }

    fn take_arguments(&mut self, arguments: Arguments) {
        self.set_found(false);
        let Instance { slots, routine, .. } = &mut *self.own;
        match arguments {
            Arguments::Values(values) => {
                let inputs =
                    slots.iter_mut().zip(&routine.function.parameters).filter(|it| it.1.mode.is_input());
                for ((slot, _), value) in inputs.zip(values) {
                    if slot.is_dynamic() {
                        slot.row = RowType::of_value(&value);
                    }
                    slot.value = value;
                    slot.conform_value();
                }
            }
            Arguments::Trigger(mut event) => {
                for (slot, variable) in
                    slots.iter_mut().zip(&self.program.variables).filter(|it| it.1.is_used)
                {
                    if let VariableType::Trigger(which) = variable.ty {
                        slot.value = trigger_variable(which, &mut event, slot.row.as_deref());
                    }
                }
            }
        }
    }
}

fn parameter_type(routine: &Routine, place: usize) -> Type {
    let (before, parameter) = (&routine.function.parameters[..place], &routine.function.parameters[place]);
    let ty = match &routine.fields {
        _ if parameter.mode.is_input() => {
            routine.arg_types[before.iter().filter(|it| it.mode.is_input()).count()]
        }
        Some(fields) if routine.function.outputs().len() > 1 => {
            fields[before.iter().filter(|it| it.mode.is_output()).count()].1
        }
        _ => routine.result,
    };
    Type { ty, domain: parameter.ty.domain() }
}

fn trigger_variable_type(which: TriggerVariable) -> SqlType {
    match which {
        TriggerVariable::Name | TriggerVariable::TableName | TriggerVariable::TableSchema => SqlType::Name,
        TriggerVariable::TableOid => SqlType::Reg(Reg::Oid),
        TriggerVariable::ArgumentCount => SqlType::Int4,
        TriggerVariable::Arguments => SqlType::Text.array().unwrap_or(SqlType::Text),
        _ => SqlType::Text,
    }
}

fn trigger_variable(which: TriggerVariable, event: &mut TriggerEvent, row: Option<&RowType>) -> Datum {
    let trigger = &*event.trigger;
    match which {
        TriggerVariable::New => row.zip(event.new.take()).map(|(row, values)| row.value(values)).into(),
        TriggerVariable::Old => row.zip(event.old.take()).map(|(row, values)| row.value(values)).into(),
        TriggerVariable::Name => Datum::Text(trigger.name.clone()),
        TriggerVariable::When => trigger.timing.into(),
        TriggerVariable::Level => if trigger.is_for_row { "ROW" } else { "STATEMENT" }.into(),
        TriggerVariable::Operation => event.operation.into(),
        TriggerVariable::TableOid => trigger.table_oid.into(),
        TriggerVariable::TableName => Datum::Text(trigger.table_name.clone()),
        TriggerVariable::TableSchema => Datum::Text(trigger.table_schema.clone()),
        TriggerVariable::ArgumentCount => Datum::Int4(trigger.arguments.len() as i32),
        TriggerVariable::Arguments if trigger.arguments.is_empty() => Datum::Null,
        TriggerVariable::Arguments => Datum::Array(
            ArrayValue::vector(
                SqlType::Text,
                trigger.arguments.iter().map(|it| it.as_str().into()).collect(),
            )
            .into(),
        ),
    }
}
