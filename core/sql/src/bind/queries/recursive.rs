//! WITH RECURSIVE.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::common_type;
use crate::bind::expressions::expr::location;
use crate::bind::state::Recursion;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{self, Name, SetExpr, SetKind};
use orrery_plan::logical::{ColumnId, Logical, Query};
use orrery_types::CastContext;
use orrery_types::LogicalType;
use orrery_types::RowFields;
use orrery_types::SqlType;

fn refuse(message: String, at: u32) -> Error {
    Error::new(SqlState::INVALID_RECURSION, message).at(at)
}

impl Binder<'_> {
    /// The query of a name of WITH RECURSIVE, the name's place among the others known.
    pub(crate) fn recursive_query(&mut self, cte: usize, definition: &ast::CommonTable) -> Result<Query> {
        let working = self.shared.with.recursion_count + 1;
        let mut query = self.recursive_union(cte, definition)?;
        match (definition.key_count, &mut query.root) {
            (None, _) => {}
            (Some(count), Logical::Recursive { distinct: Some(all), working: own, .. })
                if *own == working =>
            {
                *all = count.min(*all)
            }
            _ => {
                return Err(refuse(
                    "DISTINCT ON needs a recursive UNION without ALL".to_owned(),
                    definition.name.at,
                ));
            }
        }
        Ok(query)
    }

    fn recursive_union(&mut self, cte: usize, definition: &ast::CommonTable) -> Result<Query> {
        let query = &definition.query;
        let ast::Query { with, body, order_by, limit, offset, with_ties: _, locks, at: _ } = &**query;
        let SetExpr::SetOperation { kind: SetKind::Union, all, left, right, at: at_union } = body else {
            return self.not_recursive(cte, definition);
        };
        self.shared.with.recursion_count += 1;
        let working = self.shared.with.recursion_count;
        let (outer_count, nullable_count) = (self.outer.len(), self.nullable_count);
        let subquery_count = self.shared.statement.subqueries.len();
        let parameters = self.shared.parameters.saved_parameters();
        let bound = self.with(with, |binder| {
            let recursion =
                Recursion { cte, fields: None, working, used_at: None, outer_count, nullable_count };
            binder.shared.with.recursions.push(recursion);
            let sides = binder.recursive_sides(definition, left, right, *at_union);
            binder.shared.with.recursions.pop();
            let Some((anchor, step)) = sides? else { return Ok(None) };
            if let Some(lock) = locks.first() {
                return Err(Error::unsupported("FOR UPDATE or FOR SHARE in a recursive query").at(lock.at));
            }
            if let Some(item) = order_by.first() {
                return Err(Error::unsupported("ORDER BY in a recursive query").at(location(&item.expr)));
            }
            if let Some(expr) = limit.as_ref().or(offset.as_ref()) {
                return Err(Error::unsupported("LIMIT or OFFSET in a recursive query").at(location(expr)));
            }
            Ok(Some(binder.union_of(anchor, step, working, !*all)))
        })?;
        match bound {
            Some(query) => Ok(query),
            // It does not name itself: a union like any other.
            None => {
                self.shared.statement.subqueries.truncate(subquery_count);
                self.shared.parameters.restore_parameters(parameters);
                self.query(query)
            }
        }
    }

    /// A query that may not name itself, though RECURSIVE was said.
    fn not_recursive(&mut self, cte: usize, definition: &ast::CommonTable) -> Result<Query> {
        let (outer_count, nullable_count) = (self.outer.len(), self.nullable_count);
        self.shared.with.recursions.push(Recursion {
            cte,
            fields: None,
            working: 0,
            used_at: None,
            outer_count,
            nullable_count,
        });
        let query = self.query(&definition.query);
        self.shared.with.recursions.pop();
        query
    }

    fn recursive_sides(
        &mut self,
        definition: &ast::CommonTable,
        left: &SetExpr,
        right: &SetExpr,
        at: u32,
    ) -> Result<Option<(Query, Query)>> {
        let mut anchor = self.set_operand(left)?;
        let mut step = self.step_after(&mut anchor, &definition.columns, right, at)?;
        if self.shared.with.recursions.last().is_none_or(|it| it.used_at.is_none()) {
            return Ok(None);
        }
        if step.fields.len() != anchor.fields.len() {
            let message = "each UNION query must have the same number of columns";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let types: Vec<_> = anchor.fields.iter().map(|field| field.ty).collect();
        for (place, (first, next)) in anchor.fields.iter().zip(&step.fields).enumerate() {
            let overall = common_type(self.catalog, "UNION", &[(first.ty, at), (next.ty, at)])?;
            if overall.base() != first.ty.base() {
                let message = format!(
                    "recursive query \"{}\" column {} has type {} in non-recursive term but type {} overall",
                    definition.name.text,
                    place + 1,
                    first.ty.name(),
                    overall.name()
                );
                return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(at));
            }
        }
        self.cast_output(&mut step, &types, CastContext::Implicit, at)?;
        Ok(Some((anchor, step)))
    }

    /// Binds the recursive term. It first assumes that the anonymous rows of all steps have the fields of the first, and that their values
    /// have its precisions and lengths. Where they do not, the anchor's column loses that limit.
    fn step_after(&mut self, anchor: &mut Query, names: &[Name], term: &SetExpr, at: u32) -> Result<Query> {
        let mut are_fields_known = true;
        loop {
            let mut fields = anchor.fields.clone();
            for (field, name) in fields.iter_mut().zip(names) {
                field.name.clone_from(&name.text);
            }
            // The rows of later steps need not be of the domains of the first.
            let mut types = Vec::from_iter(
                self.column_types(&anchor.output).into_iter().map(|ty| LogicalType { domain: None, ..ty }),
            );
            if !are_fields_known {
                types.iter_mut().for_each(|ty| ty.fields = RowFields::Unknown);
            }
            let subquery_count = self.shared.statement.subqueries.len();
            let parameters = self.shared.parameters.saved_parameters();
            let recursion = self.shared.with.recursions.last_mut().expect("it was just pushed");
            recursion.fields = Some((fields, types.clone()));
            recursion.used_at = None;
            let step = self.set_operand(term)?;
            let mut pairs = types.iter().zip(self.column_types(&step.output));
            let has_assumed_fields =
                pairs.all(|(assumed, given)| given.fields.merged(assumed.fields.clone()) == assumed.fields);
            let widened = widened_types(anchor, &step);
            if has_assumed_fields && widened.is_none() {
                return Ok(step);
            }
            are_fields_known &= has_assumed_fields;
            self.shared.statement.subqueries.truncate(subquery_count);
            self.shared.parameters.restore_parameters(parameters);
            if let Some(widened) = widened {
                self.cast_output(anchor, &widened, CastContext::Implicit, at)?;
            }
        }
    }

    fn union_of(&mut self, anchor: Query, step: Query, working: usize, distinct: bool) -> Query {
        let columns: Vec<ColumnId> = self.common_columns(&anchor, &step);
        let fields = anchor.fields;
        let anchor = Box::new((anchor.root, anchor.output));
        let step = Box::new((step.root, step.output));
        let distinct = distinct.then_some(columns.len());
        let root = Logical::Recursive { anchor, step, columns: columns.clone(), working, distinct };
        Query { root, output: columns, fields }
    }

    /// The rows that came last, where a recursive query names itself. `None`: the name is not one of those being bound.
    pub(crate) fn working_table(&mut self, cte: usize, name: &Name) -> Result<Option<Query>> {
        let Some(place) = self.shared.with.recursions.iter().rposition(|it| it.cte == cte) else {
            return Ok(None);
        };
        let (outer_count, nullable_count) = (self.outer.len(), self.nullable_count);
        let recursion = &mut self.shared.with.recursions[place];
        let of =
            |what: &str| format!("recursive reference to query \"{}\" must not appear {what}", name.text);
        let Some((fields, types)) = recursion.fields.clone() else {
            return Err(if recursion.working == 0 {
                let message = format!(
                    "recursive query \"{}\" does not have the form non-recursive-term UNION [ALL] recursive-term",
                    name.text
                );
                refuse(message, name.at)
            } else {
                refuse(of("within its non-recursive term"), name.at)
            });
        };
        if outer_count > recursion.outer_count {
            return Err(refuse(of("within a subquery"), name.at));
        }
        if nullable_count > recursion.nullable_count {
            return Err(refuse(of("within an outer join"), name.at));
        }
        if *recursion.used_at.get_or_insert(name.at) != name.at {
            return Err(refuse(of("more than once"), name.at));
        }
        let working = recursion.working;
        self.level.reads_recursion = true;
        Ok(Some(self.working_rows(working, fields, &types)))
    }
}

/// The anchor's types without the modifiers that the step's values do not keep, if there are such. The literal `1.0` has a scale of 1, and
/// to keep that would round every later row.
fn widened_types(anchor: &Query, step: &Query) -> Option<Vec<SqlType>> {
    let own_types = Vec::from_iter(anchor.fields.iter().map(|field| field.ty));
    let mut types = own_types.clone();
    for (ty, given) in types.iter_mut().zip(&step.fields).filter(|(ty, given)| **ty != given.ty) {
        if given.ty != SqlType::Unknown {
            *ty = ty.base_of_value();
        }
    }
    (types != own_types).then_some(types)
}
