//! What a statement sees of the routine that it stands in: parameters, variables and transition tables.

use crate::bind::binder::Binder;
use crate::bind::expressions::composite::field_use;
use crate::bind::expressions::logical_types::row_fields;
use crate::bind::stored::record::Meaning;
use crate::bind::writes::DmlBinder;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::routine::TRANSITION_TABLES;
use orrery_parse::Target;
use orrery_parse::ast::Name;
use orrery_parse::plpgsql::{Conflict, Variables};
use orrery_plan::Field;
use orrery_plan::logical::{Logical, Query};
use orrery_types::{CastContext, SqlType, names};
use std::rc::Rc;

impl Binder<'_> {
    /// Views, stored expressions and inlined functions see nothing of the routine.
    fn is_in_own_text(&self) -> bool {
        self.views.is_empty() && self.calls.is_empty() && !self.reading.is_stored
    }

    pub(crate) fn variables(&self) -> Option<&Variables> {
        self.shared.called.as_ref().filter(|_| self.is_in_own_text())?.variables.as_ref()
    }

    /// The PL/pgSQL variable of this name, or why it cannot be used.
    pub(crate) fn variable(&self, table: Option<&Name>, name: &str) -> Option<Result<Expr>> {
        let all = &self.variables()?.all;
        let path = match table.map(|it| (names::split_written(&it.text), &*it.text)) {
            Some((Some((label, row)), _)) => vec![label, row, name],
            Some((None, table)) => vec![table, name],
            None => names::split_written(name).map_or(vec![name], |(label, row)| vec![label, row]),
        };
        let index = all.iter().position(|it| it.path == path)?;
        Some(
            all[index]
                .error
                .clone()
                .map_or(Ok(Expr::Param { index, ty: self.shared.parameters.types[index] }), Err),
        )
    }

    /// Decides what a name means that may be a variable's. Errors: 42702.
    pub(crate) fn variable_or_column(
        &mut self,
        variable: Result<Expr>,
        name: &Name,
        column: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        let conflict = self.variables().map_or(Conflict::Error, |it| it.conflict);
        if conflict == Conflict::UseVariable && variable.is_ok() {
            return variable;
        }
        match column(self) {
            Err(error) if matches!(error.code(), SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_TABLE) => {
                variable
            }
            Ok(_) if conflict == Conflict::Error && variable.is_ok() => Err(Error::new(
                SqlState::AMBIGUOUS_COLUMN,
                format!("column reference \"{}\" is ambiguous", name.text),
            )
            .with_detail("It could refer to either a PL/pgSQL variable or a table column.")
            .at(name.at)),
            column => column,
        }
    }

    /// A parameter of the function whose statement this is. `None`: there is none of this name.
    pub(crate) fn named_parameter(&mut self, table: Option<&Name>, name: &Name) -> Result<Option<Expr>> {
        let Some(called) = self.shared.called.clone() else { return Ok(None) };
        let place = |name: &Name| called.parameters.iter().position(|it| it.as_ref() == Some(&name.text));
        let parameter = |binder: &Binder<'_>, index: usize| Expr::Param {
            index,
            ty: binder.shared.parameters.types[index],
        };
        if let Some(index) = place(name).filter(|_| table.is_none_or(|it| it.text == called.function)) {
            self.record_meaning(name.at, || Meaning::Parameter(index, None));
            return Ok(Some(parameter(self, index)));
        }
        let Some(index) = table.and_then(place) else { return Ok(None) };
        self.field_of_parameter(parameter(self, index), index, name)
    }

    pub(crate) fn field_of_parameter(
        &mut self,
        row: Expr,
        index: usize,
        name: &Name,
    ) -> Result<Option<Expr>> {
        let shape = self.shape_of(&row).unwrap_or_default();
        let Some(place) = shape.iter().position(|it| it.0 == name.text) else { return Ok(None) };
        self.record_meaning(name.at, || {
            Meaning::Parameter(index, Some(field_use(self.catalog, row.ty(), &name.text)))
        });
        self.field_at(row, &shape, place, name.at).map(Some)
    }

    pub(crate) fn transition_table(&mut self, name: &Name) -> Option<Query> {
        let mut tables = self
            .shared
            .called
            .as_ref()
            .filter(|_| self.is_in_own_text())?
            .transition_tables
            .iter()
            .zip(TRANSITION_TABLES);
        let (SqlType::Record(id), working) = tables
            .find_map(|(it, working)| Some((it.as_ref().filter(|it| it.0 == name.text)?.1, working)))?
        else {
            return None;
        };
        let (fields, types): (Vec<_>, Vec<_>) = row_fields(self.catalog, id)?
            .into_iter()
            .map(|(name, ty)| (Field { name, ty: ty.ty.layout() }, ty))
            .unzip();
        Some(self.working_rows(working, fields, &types))
    }

    /// Converts the result of a query that is an expression of PL/pgSQL. Errors: 42601.
    pub(crate) fn convert_for_target(&mut self, query: &mut Query) -> Result<()> {
        let called = self.shared.called.clone();
        let Some(target) = called.as_ref().and_then(|it| it.target.as_ref()) else { return Ok(()) };
        let [column] = query.output[..] else {
            return Err(Error::new(
                SqlState::SYNTAX_ERROR,
                format!("query returned {} columns", query.output.len()),
            ));
        };
        let value = self.assigned(self.column_expr(column), target)?;
        (query.output[0], query.fields[0].ty) = (self.column_of(&value), value.ty());
        let input = Box::new(std::mem::replace(&mut query.root, Logical::one_row()));
        query.root = Logical::Extend { input, exprs: vec![(query.output[0], value)] };
        Ok(())
    }

    pub(super) fn assigned(&mut self, mut value: Expr, target: &Target) -> Result<Expr> {
        if !target.part.is_empty() {
            let before = Expr::Param { index: 0, ty: self.shared.parameters.types[0] };
            let name =
                Name { text: self.variables().map(|it| it.all[0].path.join(".")).unwrap_or_default(), at: 0 };
            if let (Some(element), None, 1) = (before.ty().element(), value.ty().element(), target.part.len())
                && value.ty() != SqlType::Unknown
            {
                value = self.cast_or_read(value, element)?;
            }
            value =
                DmlBinder::new(self).with_part(&Rc::default(), &name, before, &target.part, (value, 0))?;
        }
        let value = match (value.ty(), target.ty) {
            (from, to) if from == to && from != SqlType::Unknown => value,
            // The interpreter converts rows, when their fields are known.
            (_, SqlType::Unknown | SqlType::Record(0)) | (SqlType::Record(_), SqlType::Record(_)) => {
                return self.known(value, 0);
            }
            _ => self.cast_or_read(value, target.ty)?,
        };
        match target.domain.and_then(|id| self.catalog.types.get(&id)) {
            Some(domain) => self.checked(value, domain, 0),
            None => Ok(value),
        }
    }

    /// The assignment cast, or else a conversion through text.
    fn cast_or_read(&mut self, value: Expr, ty: SqlType) -> Result<Expr> {
        match self.coerce(value.clone(), ty, CastContext::Assignment, 0) {
            Err(error)
                if matches!(
                    error.code(),
                    SqlState::CANNOT_COERCE | SqlState::DATATYPE_MISMATCH | SqlState::FEATURE_NOT_SUPPORTED
                ) =>
            {
                let text = self.coerce(value, SqlType::Text, CastContext::Explicit, 0)?;
                let read = self.coerce(text, ty.base_of_value(), CastContext::Explicit, 0)?;
                self.coerce(read, ty, CastContext::Assignment, 0)
            }
            cast => cast,
        }
    }
}
