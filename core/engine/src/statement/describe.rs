//! Describes a statement without running it: the types of its parameters and of its result columns.

use crate::state::described::{Described, StatementDescription};
use crate::state::prepared::{Planned, Prepared, fields_of};
use crate::state::session::SessionHandle;
use crate::statement::{bind, control, cursors, privileges, run, show, tuning_commands};
use orrery_base::{Cx, Result};
use orrery_parse::ast;
use orrery_plan::Field;
use orrery_sql::bind::{Bound, Control};
use orrery_sql::system::{type_of_oid, type_oid};
use orrery_types::SqlType;
use std::sync::Arc;

pub(crate) async fn described(
    session: &SessionHandle,
    cx: &Cx,
    prepared: &Prepared,
) -> Result<StatementDescription> {
    let gives = |fields| Ok(StatementDescription { parameters: Vec::new(), fields });
    match &*prepared.parsed.statement {
        ast::Statement::Show(name) => {
            return gives(Some(show::fields(name.as_ref().map(|it| it.text.as_str()))));
        }
        ast::Statement::Fetch(fetch) if !fetch.moves => {
            let mut state = session.slot.take()?;
            state.mark_succeeded();
            return gives(Some(state.cursors.fields(&fetch.name.text)?));
        }
        ast::Statement::Tuning(ast::TuningCommand::Replay(_)) => {
            return gives(Some(tuning_commands::replay_fields()));
        }
        _ if prepared.is_control() => return gives(None),
        _ => {}
    }
    let (mut state, scope, catalog) = bind::read_catalog(session, cx).await?;
    let catalog = privileges::current(&session.db, cx, &scope, &catalog).await?;
    let _timer = bind::time_planning(&scope);
    let bind = |it: &Prepared| {
        session.db.binding(it, &catalog, || it.bind(&catalog, scope.settings, &scope.governor))
    };
    if let ast::Statement::Execute { name, .. } = &*prepared.parsed.statement {
        return gives(description(&*state.executed(&name.text)?, &bind)?.fields);
    }
    description(cursors::positioned(&mut state, prepared)?.as_deref().unwrap_or(prepared), &bind)
}

/// Returns a statement's parameter and column types, using `bind` to bind it.
pub(crate) fn description(
    prepared: &Prepared,
    bind: &dyn Fn(&Prepared) -> Result<Planned>,
) -> Result<StatementDescription> {
    let parameters_of = |inner: &Arc<orrery_parse::Parsed>| {
        let described = description(&prepared.inner(inner), bind);
        described.map(|it| it.parameters).map_err(|error| orrery_parse::shift(error, inner.offset_chars))
    };
    let planned = bind(prepared)?;
    let (mut parameters, fields) = match &*planned.bound {
        Bound::Dml(statement) => (
            statement.param_types().to_vec(),
            fields_of(statement).cloned().filter(|it| !it.is_empty() || prepared.procedure_tag().is_none()),
        ),
        Bound::Control(Control::SetConfig(config)) => {
            (config.param_types.clone(), Some(config.fields.clone()))
        }
        Bound::Control(Control::Explain { options, statement }) => {
            let ty = if options.format == orrery_parse::ast::ExplainFormat::Json {
                SqlType::Json
            } else {
                SqlType::Text
            };
            (parameters_of(statement)?, Some(vec![Field { name: "QUERY PLAN".to_owned(), ty }]))
        }
        Bound::Control(Control::Declare(declare)) => (parameters_of(&declare.statement)?, None),
        Bound::Control(Control::ApiKey(ast::ApiKeyCommand::Create { .. })) => {
            (Vec::new(), Some(super::tenants::key_fields()))
        }
        Bound::Control(_) | Bound::Ddl(_) => (Vec::new(), None),
    };
    for (index, ty) in parameters.iter_mut().enumerate() {
        *ty = planned.signature.parameters.get(&index).copied().unwrap_or(*ty);
    }
    Ok(StatementDescription { parameters, fields })
}

pub(crate) async fn declared(
    session: &SessionHandle,
    cx: &Cx,
    prepared: Option<Arc<Prepared>>,
    oids: &[u32],
) -> Result<Described> {
    if let Some(prepared) = &prepared {
        run::check_usable_for(session, prepared)?;
    }
    let has_parameters = prepared.as_ref().is_some_and(|it| it.param_count() > 0);
    let mut catalog =
        if has_parameters { bind::read_catalog(session, cx).await?.2 } else { control::no_catalog().clone() };
    let mut types = oids.iter().map(|&oid| type_of_oid(&catalog, oid)).collect::<Result<Vec<_>>>()?;
    let prepared = prepared.map(|it| it.with_declared(&types));
    let StatementDescription { parameters: inferred, fields } = match &prepared {
        // As in PostgreSQL, DDL is bound only when it runs.
        Some(it) if has_parameters || !it.wants_tables_alone() || it.procedure_tag() == Some("CALL") => {
            described(session, cx, it).await?
        }
        _ => StatementDescription { parameters: Vec::new(), fields: None },
    };
    let is_composite = |field: &Field| matches!(field.ty.element().unwrap_or(field.ty), SqlType::Record(1..));
    if !has_parameters && fields.iter().flatten().any(is_composite) {
        catalog = bind::read_catalog(session, cx).await?.2;
    }
    types.resize(types.len().max(inferred.len()), SqlType::Unknown);
    let mut parameter_oids = oids.to_vec();
    parameter_oids.resize(types.len(), 0);
    let signature = prepared.as_ref().and_then(|it| it.signature(fields.as_deref()?));
    for (index, ty) in types.iter_mut().enumerate().filter(|it| *it.1 == SqlType::Unknown) {
        let known = inferred.get(index).filter(|it| **it != SqlType::Unknown);
        *ty = known.map_or(SqlType::Text, SqlType::base_of_value);
        parameter_oids[index] =
            signature.as_ref().and_then(|it| it.domains.get(&index).copied()).unwrap_or(type_oid(*ty) as u32);
    }
    let description = StatementDescription { parameters: types, fields };
    Ok(Described { parameter_oids, ..Described::new(prepared, description, catalog, cx.now()) })
}
