//! Checks the body of a routine when it is created.

use crate::bind::binder::Binder;
use crate::bind::expressions::bodies::result_fields;
use crate::bind::{BindSettings, Bound, Control};
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::{self, CastContext};
use orrery_parse::ast::Name;
use orrery_parse::plpgsql::{self, VariableType};
use orrery_parse::{Called, Parsed};
use orrery_types::SqlType;
use orrery_types::catalog::{Function, Language, Pseudo, ValueType};
use std::sync::Arc;

/// Errors: 0A000, 42704.
pub(crate) fn language(name: &Name) -> Result<Language> {
    match name.text.as_str() {
        "sql" => Ok(Language::Sql),
        "plpgsql" => Ok(Language::Plpgsql),
        other @ ("c" | "internal" | "plperl" | "plpython3u" | "pltcl") => {
            Err(Error::unsupported(format!("functions in language {other}")).at(name.at))
        }
        other => Err(Error::new(SqlState::UNDEFINED_OBJECT, format!("language \"{other}\" does not exist"))),
    }
}

/// Lets statements name the function's parameters.
fn statements(function: &Function, mut all: Vec<Parsed>) -> Vec<Parsed> {
    let called = Arc::new(Called::of(function));
    all.iter_mut().for_each(|parsed| parsed.of = Some(called.clone()));
    all
}

impl Binder<'_> {
    /// As in PostgreSQL, only the syntax and the types of variables are checked.
    pub(crate) fn validate_plpgsql(&self, function: &Function) -> Result<()> {
        for variable in plpgsql::compile(function, &self.shared.limits.governor)?.variables {
            if let VariableType::Named(name) = &variable.ty {
                self.names().variable_type(name).map_err(|error| error.moved_to(None))?;
            }
        }
        Ok(())
    }

    /// Binds one statement of a function that is run, for what this binder records.
    pub(crate) fn bind_run_statement(&self, function: &Function, parsed: Parsed) -> Result<()> {
        let types = function
            .inputs()
            .iter()
            .map(|it| it.ty.plain().unwrap_or(SqlType::Record(0)))
            .collect::<Vec<_>>();
        let (catalog, parsed) = (self.access().catalog_for_validation(), statements(function, vec![parsed]));
        let settings = BindSettings { format: self.reading.format, ..BindSettings::default() };
        crate::bind::statement::bind_recorded(
            &parsed[0],
            &catalog,
            &types,
            settings,
            (self.shared.recorder.clone(), self.shared.limits.clone()),
        )
    }

    /// Binds the statements of a function that is run, to find their errors. `moved` puts them where they stand in the definition.
    /// Errors: 42P13 for a last statement that does not give what the function says.
    pub(crate) fn validate_run(
        &self,
        function: &Function,
        text: &str,
        moved: &dyn Fn(Error) -> Error,
    ) -> Result<()> {
        let types: Option<Vec<SqlType>> = function.inputs().iter().map(|it| it.ty.plain()).collect();
        let parsed = statements(function, orrery_parse::statements(text).map_err(moved)?);
        let Some(types) = types else { return Ok(()) };
        let declared = self.catalog.shown_type(function.value_type());
        let mismatch = |detail: String| {
            let message = format!("return type mismatch in function declared to return {declared}");
            Error::new(SqlState::INVALID_FUNCTION_DEFINITION, message).with_detail(detail)
        };
        let (mut catalog, mut given) = (self.access().catalog_for_validation(), None);
        // A body in a string may call its own function.
        if !function.is_standard {
            let id = catalog.next_tree;
            catalog.functions.insert(id, Arc::new(Function { id, ..function.clone() }));
        }
        for statement in &parsed {
            // As in PostgreSQL, the names in a utility statement are looked up only when it runs.
            use orrery_parse::ast::Statement::{Call, Delete, Insert, Merge, Query, Update};
            if !matches!(
                *statement.statement,
                Query(_) | Insert(_) | Update(_) | Delete(_) | Merge(_) | Call(_)
            ) {
                given = None;
                continue;
            }
            let settings =
                BindSettings { is_validation: true, files: self.file_access(), ..BindSettings::default() };
            let bound = crate::bind::bind(statement, &catalog, &types, settings);
            let bound = bound.map_err(|error| moved(orrery_parse::shift(error, statement.offset_chars)))?;
            given = match bound {
                Bound::Dml(statement) => match statement.main() {
                    orrery_plan::Statement::Query(plan) => Some(plan.root.fields.clone()),
                    change => change.returning().map(|it| it.fields.clone()),
                },
                Bound::Control(Control::SetConfig(config)) => Some(config.fields),
                Bound::Ddl(_) | Bound::Control(_) => None,
            };
        }
        if function.value_type() == ValueType::Pseudo(Pseudo::Void) {
            return Ok(());
        }
        let Some(given) = given else {
            let detail = "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING.";
            return Err(mismatch(detail.to_owned()));
        };
        let wanted = match (result_fields(self.catalog, function), function.value_type().plain()) {
            (Some(fields), _) => fields.into_iter().map(|it| it.1).collect(),
            (None, Some(ty)) => vec![ty],
            (None, None) => return Ok(()),
        };
        if matches!((&given[..], function.value_type().plain()), ([one], Some(SqlType::Record(_))) if one.ty.base() == SqlType::Record(0))
        {
            return Ok(());
        }
        if given.len() != wanted.len() {
            let detail = match (wanted.len(), given.len() < wanted.len()) {
                (1, _) => "Final statement must return exactly one column.",
                (_, true) => "Final statement returns too few columns.",
                (_, false) => "Final statement returns too many columns.",
            };
            return Err(mismatch(detail.to_owned()));
        }
        for (place, (field, ty)) in given.iter().zip(&wanted).enumerate() {
            let context = functions::cast_context(field.ty.base(), ty.base());
            let is_shown = matches!(ty, SqlType::Record(_) | SqlType::Enum(_) | SqlType::TextBacked(_));
            if field.ty.base() != ty.base()
                && !is_shown
                && context.is_none_or(|it| it > CastContext::Assignment)
            {
                let (from, ty) = (field.ty.base_name(), ty.base_name());
                return Err(mismatch(match wanted.len() {
                    1 => format!("Actual return type is {from}."),
                    _ => format!("Final statement returns {from} instead of {ty} at column {}.", place + 1),
                }));
            }
        }
        Ok(())
    }
}
