//! SQL fragments: each is bound at its first use, and again when a `record` that it names has other fields.

use crate::instance::Call;
use crate::scalar::Scalar;
use crate::statements::Rows;
use crate::variables::{Place, RowType, Slot};
use crate::{Output, Statement, Type};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::plpgsql::{Reference, SqlId, VariableId, Variables, VisibleVariable};
use orrery_parse::{Called, Parsed, Target};
use orrery_types::catalog::Language;
use orrery_types::datum::Datum;
use orrery_types::{Collation, LogicalType, SqlType};
use std::sync::Arc;

pub(crate) struct Fragment {
    pub(crate) statement: Statement,
    /// The variable for each parameter.
    places: Vec<Place>,
    /// The types that variables had when it was bound, if an assignment may change them.
    pub(crate) assumed: Vec<(VariableId, SqlType, Option<Arc<RowType>>)>,
    /// Of an expression: the type that it is converted to.
    target: Option<Type>,
    /// The expression and its type, if it needs no query.
    pub(crate) scalar: Option<(Scalar, LogicalType)>,
}

impl Fragment {
    #[inline]
    pub(crate) fn is_valid(&self, slots: &[Slot], target: Option<Type>) -> bool {
        let is_same = |a: &Option<Arc<RowType>>, b: &Option<Arc<RowType>>| {
            a.as_ref().map(Arc::as_ptr) == b.as_ref().map(Arc::as_ptr) || a == b
        };
        self.target == target
            && self.assumed.iter().all(|(id, ty, row)| slots[*id].ty == *ty && is_same(&slots[*id].row, row))
    }

    pub(crate) fn values(&self, slots: &[Slot]) -> Vec<Datum> {
        self.places.iter().map(|place| place.get(slots).clone()).collect()
    }
}

impl Call<'_> {
    /// What every statement of the routine sees.
    pub(crate) fn called(&self) -> Called {
        let routine = &self.own.routine;
        let transition_tables =
            routine.transition_names.clone().map(|name| name.map(|name| (name, routine.result)));
        Called {
            transition_tables,
            function_id: Some(self.own.routine.function.id),
            evaluation: self.own.evaluation,
            ..Called::default()
        }
    }

    /// Takes a fragment out of the cache, or binds it. [`Call::put_back`] returns it.
    pub(crate) fn take_fragment(&mut self, id: SqlId, target: Option<Type>) -> Result<Box<Fragment>> {
        self.follow_catalog();
        if let Some(known) =
            self.own.cache.fragments[id].take().filter(|it| it.is_valid(&self.own.slots, target))
        {
            return Ok(known);
        }
        let (sql, function) = (&self.program.sql[id], &self.own.routine.function);
        let (all, parameters): (Vec<_>, Vec<_>) =
            sql.references.iter().map(|(path, it)| self.visible(path, it)).unzip();
        let called = match function.language {
            Language::Sql => Called::of(function),
            _ => Called {
                variables: Some(Variables { all, conflict: self.program.conflict }),
                target: target.map(|it| Target { ty: it.ty, domain: it.domain, part: sql.part.clone() }),
                ..self.called()
            },
        };
        let mut fragment = self.bind(sql.parsed.clone()?, called, parameters, target);
        let slots = fragment.places.iter().map(|it| (it.variable, &self.own.slots[it.variable]));
        fragment.assumed = slots
            .filter(|(_, slot)| slot.is_dynamic() || slot.remnants.is_some())
            .map(|(id, slot)| (id, slot.ty, slot.row.clone()))
            .collect();
        Ok(fragment)
    }

    pub(crate) fn put_back(&mut self, id: SqlId, fragment: Box<Fragment>) {
        self.own.cache.fragments[id] = Some(fragment);
        self.follow_catalog();
    }

    fn visible(&self, path: &[String], reference: &Reference) -> (VisibleVariable, (Place, LogicalType)) {
        let (place, error) = match self.place(reference) {
            Ok((place, _)) => (place, None),
            Err(error) => (Place { variable: reference.variable, field: None }, Some(error)),
        };
        (VisibleVariable { path: path.to_vec(), error }, (place, place.logical_type(&self.own.slots)))
    }

    fn bind(
        &self,
        parsed: Parsed,
        called: Called,
        parameters: Vec<(Place, LogicalType)>,
        target: Option<Type>,
    ) -> Box<Fragment> {
        let (places, parameter_types): (Vec<_>, Vec<_>) = parameters.into_iter().unzip();
        let param_types = parameter_types.iter().map(|parameter| parameter.ty).collect();
        let statement = Statement {
            parsed: Arc::new(Parsed { of: Some(Arc::new(Called { parameter_types, ..called })), ..parsed }),
            param_types,
            prepared: None,
        };
        let expr = target
            .and_then(|_| self.own.resolver.expression(self.host.catalog(), &statement, self.host.format()));
        let scalar = expr.map(|(expr, ty)| (Scalar::new(&expr, &places), ty));
        Box::new(Fragment { statement, places, assumed: Vec::new(), target, scalar })
    }

    /// Runs a static statement.
    pub(crate) async fn run_fragment(&mut self, id: SqlId) -> Result<Output> {
        let mut fragment = self.take_fragment(id, None)?;
        let values = fragment.values(&self.own.slots);
        let output = self.run_statement(&mut fragment.statement, values).await;
        self.put_back(id, fragment);
        output
    }

    /// The value of an expression, and its type. That is `target`, unless `target` is unknown or a row type: rows are converted when
    /// their fields are known.
    pub(crate) async fn evaluate(&mut self, id: SqlId, target: Type) -> Result<(Datum, LogicalType)> {
        let mut fragment = self.take_fragment(id, Some(target))?;
        let value = match &fragment.scalar {
            Some((scalar, ty)) => {
                scalar.evaluate(&self.own.slots, self.host).map(|value| (value, ty.clone()))
            }
            None => {
                let values = fragment.values(&self.own.slots);
                Box::pin(self.only_value(&mut fragment.statement, values)).await
            }
        };
        self.put_back(id, fragment);
        value
    }

    pub(crate) async fn value_as(&mut self, id: SqlId, ty: SqlType) -> Result<Datum> {
        Ok(self.evaluate(id, ty.into()).await?.0)
    }

    /// A value as its type's output function writes it.
    pub(crate) async fn text(&mut self, id: SqlId) -> Result<Option<String>> {
        let (value, ty) = self.evaluate(id, SqlType::Unknown.into()).await?;
        (!value.is_null())
            .then(|| self.own.resolver.output_text(self.host.catalog(), &value, ty, self.host.format()))
            .transpose()
    }

    async fn only_value(
        &mut self,
        statement: &mut Statement,
        values: Vec<Datum>,
    ) -> Result<(Datum, LogicalType)> {
        let from = self.location();
        let output = self.host.execute(statement, values, from).await?;
        if output.row_count > 1 {
            return Err(Error::new(SqlState::CARDINALITY_VIOLATION, "query returned more than one row"));
        }
        let mut rows = Rows::of(output)?;
        let ty = rows.row_type.0.first().map_or(SqlType::Text.into(), |(_, ty)| ty.clone());
        Ok((rows.next().await?.and_then(|mut row| row.pop()).unwrap_or(Datum::Null), ty))
    }

    /// Converts a value as `SELECT $1` would be for a variable of the type `to`.
    pub(crate) async fn cast(&mut self, value: Datum, from: SqlType, to: Type) -> Result<Datum> {
        let cache = &mut self.own.cache;
        let known = cache.conversions.iter().position(|it| *it == (from, to));
        let id = self.program.sql.len() + known.unwrap_or(cache.conversions.len());
        if known.is_none() {
            cache.conversions.push((from, to));
            cache.fragments.push(None);
        }
        let mut fragment = match cache.fragments[id].take() {
            Some(known) => known,
            None => {
                let called = Called {
                    target: Some(Target { ty: to.ty, domain: to.domain, part: Vec::new() }),
                    ..self.called()
                };
                self.bind(
                    orrery_parse::statements("SELECT $1")?.remove(0),
                    called,
                    vec![(Place { variable: 0, field: None }, from.into())],
                    Some(to),
                )
            }
        };
        let value = match &fragment.scalar {
            Some((scalar, _)) => scalar.evaluate(
                &[Slot {
                    declared: from.into(),
                    collation: Collation::Default,
                    ty: from,
                    row: None,
                    remnants: None,
                    value,
                }],
                self.host,
            ),
            None => self.only_value(&mut fragment.statement, vec![value]).await.map(|it| it.0),
        };
        self.put_back(id, fragment);
        value
    }
}
