//! RETURN, RETURN NEXT and RETURN QUERY.

use crate::Type;
use crate::control::Flow;
use crate::instance::Call;
use crate::statements::Rows;
use crate::variables::{RowType, fields_of};
use orrery_base::limits::{BATCH_BYTES, BATCH_ROW_COUNT};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::plpgsql::{Source, SqlId};
use orrery_types::catalog::Language;
use orrery_types::columns::{Batch, ColumnBuilder};
use orrery_types::datum::Datum;
use orrery_types::{LogicalType, SqlType};
use std::sync::Arc;

impl Call<'_> {
    /// What the expression of a RETURN is converted to.
    #[inline]
    pub(crate) fn result_target(&self) -> Type {
        match self.own.routine.result {
            SqlType::Record(_) => SqlType::Unknown.into(),
            ty => ty.into(),
        }
    }

    /// The fields of a result that is a row, if they are known.
    fn result_row(&mut self) -> Option<Arc<RowType>> {
        if self.own.cache.result_row.is_none() {
            let of_call = |fields: &Vec<(String, SqlType)>| Arc::new(RowType::of_columns(fields));
            let mut row = self
                .row_type(self.own.routine.result)
                .or_else(|| self.own.routine.fields.as_ref().map(of_call));
            // The row of several output parameters does not name their domains.
            if let (Some(row), outputs @ [_, _, ..]) = (&mut row, &self.own.routine.function.outputs()[..]) {
                for ((_, field), output) in Arc::make_mut(row).0.iter_mut().zip(outputs) {
                    field.domain = output.ty.domain();
                }
            }
            self.own.cache.result_row = row;
        }
        self.own.cache.result_row.clone()
    }

    /// The result where no expression gives it: the output parameters, or nothing.
    pub(crate) fn implicit_result(&mut self) -> Result<Datum> {
        let (row, function) = (self.result_row(), &self.own.routine.function);
        let outputs = self.own.slots.iter().zip(&function.parameters).filter(|it| it.1.mode.is_output());
        let mut values: Vec<Datum> = outputs.map(|it| it.0.value.clone()).collect();
        match (values.len(), row) {
            (2.., Some(row)) => Ok(row.value(values)),
            (1.., _) => Ok(values.remove(0)),
            _ if function.is_set || function.language == Language::Sql => Ok(Datum::Null),
            _ if function.returns_void() => Ok("".into()),
            _ => {
                let what = if function.returns_trigger() { "trigger procedure" } else { "function" };
                Err(Error::new(
                    SqlState::NO_RETURN_STATEMENT,
                    format!("control reached end of {what} without RETURN"),
                ))
            }
        }
    }

    pub(crate) async fn result(&mut self, expression: Option<SqlId>) -> Result<Datum> {
        let Some(id) = expression else { return self.implicit_result() };
        let (value, ty) = self.evaluate(id, self.result_target()).await?;
        self.as_result(value, (&ty).into()).await
    }

    async fn as_result(&mut self, value: Datum, given: Type) -> Result<Datum> {
        let (ty, wanted) = (given.ty, self.own.routine.result);
        // The caller checks a single result against its domain, but it cannot tell which values of a set need that.
        let function = &self.own.routine.function;
        if function.is_set
            && let domain @ Some(_) = function.value_type().domain()
            && domain != given.domain
            && !matches!(wanted, SqlType::Record(_))
        {
            return self.convert(value, ty, Type { ty: wanted, domain }).await;
        }
        if value.is_null() || ty == wanted && ty != SqlType::Record(0) {
            return Ok(value);
        }
        if !matches!(wanted, SqlType::Record(_)) {
            return self.convert(value, ty, wanted.into()).await;
        }
        let Some(given) = self.row_type_of(&value, ty) else {
            return Err(Error::new(
                SqlState::DATATYPE_MISMATCH,
                "cannot return non-composite value from function returning composite type",
            ));
        };
        let Some(wanted) = self.result_row() else { return Ok(value) };
        self.check_structure(&given, &wanted, "returned record type does not match expected record type")?;
        self.convert_row(fields_of(&value), &given, &wanted).await
    }

    /// Errors: 42804. An SQL function casts its columns; in PL/pgSQL only numbers and strings adapt to others of their kind.
    fn check_structure(&self, given: &RowType, wanted: &RowType, message: &str) -> Result<()> {
        let is_text = |ty: SqlType| matches!(ty, SqlType::Text | SqlType::Char(_) | SqlType::Enum(_));
        let is_sql = self.own.routine.function.language == Language::Sql;
        let fits = |(a, b): (SqlType, SqlType)| {
            is_sql || a == b || a.is_numeric() && b.is_numeric() || is_text(a) && is_text(b)
        };
        let element = |ty: &LogicalType| ty.ty.element().unwrap_or(ty.ty).base();
        let mut pairs =
            given.0.iter().zip(&wanted.0).map(|(a, b)| (element(&a.1), element(&b.1))).enumerate();
        let detail = match pairs.find(|it| !fits(it.1)) {
            Some((place, (a, b))) => format!(
                "Returned type {} does not match expected type {} in column {}.",
                a.name(),
                b.name(),
                place + 1
            ),
            None if given.0.len() == wanted.0.len() => return Ok(()),
            None => format!(
                "Number of returned columns ({}) does not match expected column count ({}).",
                given.0.len(),
                wanted.0.len()
            ),
        };
        Err(Error::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail))
    }

    pub(crate) async fn return_next(&mut self, expression: Option<SqlId>) -> Result<()> {
        let value = self.result(expression).await?;
        self.add_row(value).await
    }

    /// The last statement of an SQL function is one too, whether or not the function returns a set.
    pub(crate) async fn return_query(&mut self, source: &Source) -> Result<Flow> {
        let output = self.run_source(source).await?;
        self.count_rows(output.row_count);
        let (mut rows, routine) = (Rows::of(output)?, self.own.routine.clone());
        let (given, is_row) = (rows.row_type.clone(), matches!(routine.result, SqlType::Record(_)));
        let wanted = if is_row {
            self.result_row().unwrap_or_else(|| given.clone())
        } else {
            Arc::new(RowType(vec![("".into(), routine.result.into())]))
        };
        let is_whole_row = is_row
            && matches!(given.0[..], [(_, LogicalType { ty: ty @ SqlType::Record(_), .. })] if wanted.0.len() != 1 || ty == routine.result);
        if !is_whole_row {
            self.check_structure(&given, &wanted, "structure of query does not match function result type")?;
        }
        while let Some(mut row) = rows.next().await? {
            let value = match is_row && !is_whole_row {
                true => self.convert_row(row, &given, &wanted).await?,
                false => self.as_result(row.remove(0), (&given.0[0].1).into()).await?,
            };
            if !routine.function.is_set {
                return Ok(Flow::Return(value));
            }
            self.add_row(value).await?;
        }
        Ok(if routine.function.is_set { Flow::Next } else { Flow::Return(Datum::Null) })
    }

    async fn add_row(&mut self, value: Datum) -> Result<()> {
        let value = self.for_caller(value).await?;
        let rows = self.pending_rows.get_or_insert_with(|| ColumnBuilder::new(self.own.routine.result, 0));
        rows.push(&value)?;
        if rows.len() >= BATCH_ROW_COUNT || rows.byte_count() >= BATCH_BYTES {
            self.flush_rows().await
        } else {
            Ok(())
        }
    }

    pub(crate) async fn flush_rows(&mut self) -> Result<()> {
        let Some(rows) = self.pending_rows.take() else { return Ok(()) };
        self.host.emit(Batch { row_count: rows.len(), columns: vec![rows.finish()?] }).await
    }
}
