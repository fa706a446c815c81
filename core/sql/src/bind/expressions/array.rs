//! Arrays: constructors, subscripts, `op ANY (array)`, and functions of arrays of any type.
//!
//! A function whose signature holds [`SqlType::ANY_ARRAY`] takes arrays of one element type, which is that of its places of
//! type `Unknown`, too. Comparisons want arrays of the same type; the others agree on a common one, as PostgreSQL's
//! `anycompatiblearray` does.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::without_relabelling;
use crate::bind::expressions::coerce::{common_type, common_type_of, is_implicit};
use crate::bind::expressions::expr::negate_if;
use crate::bind::expressions::expr::{ExprBinder, Located, location};
use crate::bind::expressions::logical_types::{Typed, common_domain, element_domain};
use crate::bind::expressions::subquery::compared_type;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::functions::collations::depends_on_case;
use orrery_expr::functions::extensions::citext::{FOLD, FOLD_ALL};
use orrery_expr::functions::extensions::hstore::HSTORE;
use orrery_expr::functions::text_search::{QUERY, VECTOR};
use orrery_expr::functions::{self, CastContext, Scalar, arrays, quantified};
use orrery_expr::shared_value::EachElement;
use orrery_expr::{AggregateCall, ArgumentOrder, Expr, Stage, SubqueryUse};
use orrery_parse::ast::{self, ExprKind, Name, Subscript};
use orrery_plan::logical::Logical;
use orrery_types::array::ArrayValue;
use orrery_types::catalog::Catalog;
use orrery_types::datum::Datum;
use orrery_types::{Element, LogicalType, Reg, SqlType};

impl ExprBinder<'_, '_> {
    /// `ARRAY[…]`, its elements of type `target` if a cast says so.
    pub(crate) fn array_constructor(
        &mut self,

        items: &[ast::Expr],
        target: Option<SqlType>,
        at: u32,
    ) -> Result<Typed> {
        let mut bound = Vec::with_capacity(items.len());
        let mut domains = Vec::with_capacity(items.len());
        for item in items {
            let at_item = location(item);
            let Typed { expr, domain } = match &item.kind {
                ExprKind::Array(inner) => self.array_constructor(inner, target, at_item)?,
                _ => self.typed(item)?,
            };
            bound.push((expr, at_item));
            domains.push(domain);
        }
        if bound.is_empty() && target.is_none() {
            let message = "cannot determine type of empty array";
            return Err(Error::new(SqlState::INDETERMINATE_DATATYPE, message)
                .with_hint("Explicitly cast to the desired type, for example ARRAY[]::integer[].")
                .at(at));
        }
        let nested = bound.iter().any(|(expr, _)| matches!(expr.ty(), SqlType::Array(_)));
        let (ty, context) = match target {
            Some(element) if nested => (element.array().unwrap_or(element), CastContext::Explicit),
            Some(element) => (element, CastContext::Explicit),
            None => (common_type_of(self.binder.catalog, "ARRAY", &bound)?, CastContext::Implicit),
        };
        let mut args = Vec::with_capacity(bound.len());
        for (expr, at) in bound {
            args.push(self.binder.coerce(expr, ty, context, at)?);
        }
        let is_of_oids = ty == SqlType::Reg(Reg::Oid) && self.binder.has_catalog_types();
        let ty = ty.array().unwrap_or(ty).layout();
        let array =
            self.binder.fold(Expr::Call { function: &arrays::CONSTRUCTOR, args, ty, position: at })?;
        let expr = if is_of_oids {
            self.binder.coerce(array, SqlType::Array(Element::OID), CastContext::Explicit, at)?
        } else {
            array
        };
        Ok(Typed { expr, domain: element_domain(self.binder.catalog, ty, common_domain(domains)) })
    }

    /// `whole` is `ARRAY(query)`.
    pub(crate) fn typed_array_query(&mut self, whole: &ast::Expr, query: &ast::Query) -> Result<Typed> {
        let expr = self.bound_once(whole, |binder| binder.array_query(query, whole.at))?;
        let Expr::Coalesce { args, .. } = &expr else { return Ok(expr.into()) };
        Ok(Typed { domain: self.binder.logical_type(&args[0]).domain, expr })
    }

    /// `ARRAY(SELECT …)`: the rows in the query's order.
    pub(crate) fn array_query(&mut self, query: &ast::Query, at: u32) -> Result<Expr> {
        let (mut query, args) = self.inner_query(query)?;
        let ([output], [field]) = (query.output.as_slice(), query.fields.as_mut_slice()) else {
            let message = "subquery must return only one column";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        };
        let function = functions::aggregates("array_agg").first().copied();
        let function = function.ok_or_else(|| Error::internal("array_agg is missing"))?;
        let element = field.ty;
        let ty = if matches!(element, SqlType::Array(_)) { Some(element) } else { element.array() };
        let ty = ty.ok_or_else(|| Error::unsupported("array of this type").at(at))?;
        // The order is the aggregate's own, so that no rewriting loses it.
        let mut call_args = vec![Expr::Column { id: *output, ty: element }];
        let order_by = self.order_of_rows(&query.root, &mut call_args)?;
        let call = AggregateCall {
            function,
            args: call_args,
            order_by,
            distinct: false,
            filter: None,
            ty,
            position: at,
            stage: Stage::Whole,
        };
        let of_elements = self.binder.shared.statement.columns[*output].logical_type();
        let domain = element_domain(self.binder.catalog, ty, of_elements.domain);
        let id = self.binder.typed_column(LogicalType { ty, domain, ..of_elements });
        let input = Box::new(std::mem::replace(
            &mut query.root,
            Logical::Values { columns: Vec::new(), rows: Vec::new() },
        ));
        query.root = Logical::Aggregate { input, groups: Vec::new(), aggregates: vec![(id, call)] };
        query.output = vec![id];
        field.ty = ty;
        let index = self.binder.subquery(query);
        let rows = Expr::Subquery { index, kind: SubqueryUse::Scalar, args, ty, position: at };
        let none = ArrayValue::of(ty.element().unwrap_or(SqlType::Text), Vec::new());
        let none = Expr::Literal { value: Datum::Array(none.into()), ty };
        Ok(Expr::Coalesce { args: vec![rows, none], ty })
    }

    /// The order of a query's rows as that of an aggregate over them. Its keys are appended to the aggregate's arguments.
    pub(super) fn order_of_rows(
        &mut self,
        root: &Logical,
        call_args: &mut Vec<Expr>,
    ) -> Result<Vec<ArgumentOrder>> {
        let mut order_by = Vec::new();
        let mut node = root;
        while let Logical::Limit { input, .. } = node {
            node = input;
        }
        if let Logical::Sort { keys, .. } = node {
            for key in keys {
                order_by.push(ArgumentOrder {
                    arg: call_args.len(),
                    descending: key.descending,
                    nulls_first: key.nulls_first,
                });
                call_args.push(self.binder.ranked(self.binder.column_expr(key.column))?);
            }
        }
        Ok(order_by)
    }

    /// `a[1]`, `a[1:2]`; of a jsonb, its members.
    pub(crate) fn subscript(
        &mut self,
        input: &ast::Expr,
        subscripts: &[Subscript],
        at: u32,
    ) -> Result<Typed> {
        let whole = self.typed(input)?;
        let domain = element_domain(self.binder.catalog, whole.expr.ty(), whole.domain);
        Ok(Typed { expr: self.subscripted((whole.expr, location(input)), subscripts, at)?, domain })
    }

    fn subscripted(
        &mut self,
        (mut bound, at_input): Located,
        subscripts: &[Subscript],
        at: u32,
    ) -> Result<Expr> {
        if super::text_backed::shape_part(bound.ty()).is_some() {
            return self.shape_subscript(bound, subscripts, None, at);
        }
        if bound.ty() == HSTORE {
            let key = self.hstore_key(subscripts, at)?;
            return self.binder.operator("->", vec![(bound, at_input), (key, at)], at);
        }
        if bound.ty() == SqlType::Jsonb {
            for Subscript { lower, slice, .. } in subscripts {
                let Some(index) = lower.as_ref().filter(|_| !slice) else {
                    let message = "jsonb subscript does not support slices";
                    return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(at));
                };
                let at_index = location(index);
                let index = self.expr(index)?;
                let index = self.binder.coerce(index, SqlType::Text, CastContext::Explicit, at_index)?;
                let path = Name { text: "jsonb_extract_path".to_owned(), at };
                bound = self.binder.plain_call(&path, vec![(bound, at_input), (index, at_index)], at)?;
            }
            return Ok(bound);
        }
        if let (SqlType::Name, [Subscript { lower: Some(index), slice: false, .. }]) =
            (bound.ty(), subscripts)
        {
            let index = (self.expr(index)?, location(index));
            return self.binder.written_call("pg_name_character", vec![(bound, at_input), index], at);
        }
        let Some(element) = bound.ty().element() else {
            let message = format!(
                "cannot subscript type {} because it does not support subscripting",
                bound.ty().base_name()
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(at_input));
        };
        let (bounds, given) = self.subscript_bounds(subscripts, at)?;
        let mut args = vec![bound];
        let (function, ty) = match given {
            Some(given) => {
                args.extend(slice_shape(given, subscripts));
                (&arrays::SLICE, args[0].ty())
            }
            None => (&arrays::ELEMENT, element),
        };
        args.extend(bounds);
        self.binder.fold(Expr::Call { function, args, ty, position: at })
    }

    /// The bounds that are written, and of a slice which of all they are (bits). Errors: 54000, 42804.
    pub(crate) fn subscript_bounds(
        &mut self,

        subscripts: &[Subscript],
        at: u32,
    ) -> Result<(Vec<Expr>, Option<i32>)> {
        if subscripts.len() > orrery_types::array::DIMENSION_COUNT_MAX {
            let message =
                format!("number of array dimensions ({}) exceeds the maximum allowed (6)", subscripts.len());
            return Err(orrery_types::array::too_large(message).at(at));
        }
        let is_slice = subscripts.iter().any(|it| it.slice);
        let mut args = Vec::new();
        let mut given = 0;
        for (place, Subscript { lower, upper, slice }) in subscripts.iter().enumerate() {
            // In a slice, `[n]` means `[1:n]`.
            let (lower, upper) = if is_slice && !slice { (&None, lower) } else { (lower, upper) };
            for (side, bound) in [lower, upper].into_iter().enumerate() {
                match bound {
                    Some(bound) => {
                        given |= 1 << (2 * place + side);
                        args.push(self.subscript_bound(bound)?);
                    }
                    None if is_slice && side == 0 && !slice => {
                        given |= 1 << (2 * place);
                        args.push(Expr::Literal { value: Datum::Int4(1), ty: SqlType::Int4 });
                    }
                    None => {}
                }
            }
        }
        Ok((args, is_slice.then_some(given)))
    }

    fn subscript_bound(&mut self, bound: &ast::Expr) -> Result<Expr> {
        let at = location(bound);
        let expr = self.expr(bound)?;
        self.binder.coerce(expr, SqlType::Int4, CastContext::Assignment, at).map_err(|error| {
            if error.code() == SqlState::CANNOT_COERCE {
                Error::new(SqlState::DATATYPE_MISMATCH, "array subscript must have type integer").at(at)
            } else {
                error
            }
        })
    }

    /// `input op ANY (array)`, `input op ALL (array)`.
    pub(crate) fn quantified_array(
        &mut self,

        input: &ast::Expr,
        (op, all): (&str, bool),
        lookup: &ast::OperatorLookup,
        array: &ast::Expr,
        at: u32,
    ) -> Result<Expr> {
        let (at_input, at_array) = (location(input), location(array));
        let input = without_relabelling(self.expr(input)?);
        let array = self.expr(array)?;
        let array = if array.ty() == SqlType::Unknown {
            let element = match input.ty() {
                ty if let Some(element) = self.binder.right_operand_type(op, lookup, ty, at)? => element,
                SqlType::Unknown => SqlType::Text,
                VECTOR if op == "@@" => QUERY,
                ty @ SqlType::Reg(_) if matches!(array, Expr::Literal { .. }) => ty,
                ty => ty.base(),
            };
            let ty = element.array().ok_or_else(|| Error::unsupported("ANY of an array of arrays").at(at))?;
            let is_of_oids = input.ty() == SqlType::Reg(Reg::Oid);
            let parameter = self.binder.shared.parameters.untyped(&array).filter(|_| is_of_oids);
            let array = self.binder.coerce(array, ty, CastContext::Implicit, at_array)?;
            parameter.inspect(|index| {
                self.binder.record_asked(*index, SqlType::Array(orrery_types::Element::OID))
            });
            array
        } else {
            array
        };
        self.quantified_elements((input, at_input), (op, all), lookup, (array, at_array), at)
    }

    /// The same of operands that are bound.
    pub(crate) fn quantified_elements(
        &mut self,
        (input, at_input): Located,
        (op, all): (&str, bool),
        lookup: &ast::OperatorLookup,
        (array, at_array): Located,
        at: u32,
    ) -> Result<Expr> {
        let Some(element) = array.ty().element() else {
            let message = "op ANY/ALL (array) requires array on right side";
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        };
        if (op == "=" && !all || op == "<>" && all)
            && !element.is_keyed()
            && compared_type(input.ty(), element).is_none()
            && let Expr::Literal { value: Datum::Array(known), .. } = &array
        {
            let item = |item: &Datum| (Expr::Literal { value: item.clone(), ty: element.base() }, at_array);
            let items: Vec<Located> = known.items.iter().map(item).collect();
            if !items.is_empty()
                && let Some(test) = self.binder.literal_list(&input, at_input, &items)?
            {
                return Ok(negate_if(test, all));
            }
        }
        let users_operator = self.binder.operator_of_elements(op, lookup, [input.ty(), element], at)?;
        if let Some(operator) = &users_operator {
            self.binder.record_implied(operator, at)?;
        }
        let has_own_operator = self.binder.has_own_operator(op, element);
        let compare = |binder: &mut Binder<'_>, sides: Vec<Located>| match &users_operator {
            // No subquery can run for each element, so a function that needs one is called.
            Some(operator) => binder.outside_plans().operator_call(operator, sides, at),
            None if has_own_operator => binder.outside_plans().operator(op, sides, at),
            None => binder.operator(op, sides, at),
        };
        let (input, array, element) = match element {
            SqlType::Enum(_) if users_operator.is_none() && !matches!(op, "=" | "<>") => {
                let input = self.binder.coerce(input, element, CastContext::Implicit, at_input)?;
                (self.binder.ranked(input)?, self.binder.ranked(array)?, SqlType::Int4)
            }
            _ => (input, array, element),
        };
        // The operator is found for an element; what casts it needs, the array gets.
        let stand_in = self.binder.column(element);
        self.binder.inherit_type(stand_in, [&array]);
        let sides = vec![(input.clone(), at_input), (Expr::Column { id: stand_in, ty: element }, at_array)];
        let test = compare(&mut *self.binder, sides)?;
        if test.ty() != SqlType::Bool {
            let message = "op ANY/ALL (array) requires operator to yield boolean";
            return Err(Error::new(SqlState::WRONG_OBJECT_TYPE, message).at(at));
        }
        if users_operator.is_none()
            && !has_own_operator
            && let Some(call) = self.binder.quantified_call(&test, (&array, at_array), all, at)?
        {
            return Ok(call);
        }
        // Any other test is computed for each element. ANY is that its negation does not hold for all.
        let mut input = input;
        let shared = self.binder.share(&mut input);
        let sides = vec![(input, at_input), (Expr::Column { id: stand_in, ty: element }, at_array)];
        let each = EachElement::new(stand_in, element);
        let test = compare(&mut *self.binder, sides)?
            .replace_columns(&|id| (id == stand_in).then(|| each.placeholder.clone()));
        Ok(shared.within(negate_if(each.passes(array, negate_if(test, !all)), !all)))
    }
}

impl Binder<'_> {
    /// ANY or ALL as one call, which an index can serve. `test` compares the input with a column that stands for an element.
    fn quantified_call(
        &mut self,
        test: &Expr,
        (array, at_array): (&Expr, u32),
        all: bool,
        at: u32,
    ) -> Result<Option<Expr>> {
        let Expr::Call { function, args, .. } = test else { return Ok(None) };
        let (Some(quantifier), [input, side]) = (quantified::quantified(function.name, all), &args[..])
        else {
            return Ok(None);
        };
        if !quantified::can_compare(function.name, input.ty(), side.ty())
            || self.has_collation() && depends_on_case(function)
        {
            return Ok(None);
        }
        let array = match side {
            Expr::Column { .. } => array.clone(),
            // A sort key or a folded text, which no cast makes of an array.
            _ if super::collations::is_key(side) => return Ok(None),
            Expr::Call { function, .. } if std::ptr::eq(*function, &orrery_expr::functions::enums::RANK) => {
                return Ok(None);
            }
            Expr::Call { function, .. } if std::ptr::eq(*function, &FOLD) => {
                self.call(&FOLD_ALL, vec![(array.clone(), at_array)], at)?
            }
            other => {
                let Some(ty) = other.ty().base().array() else { return Ok(None) };
                self.coerce(array.clone(), ty, CastContext::Explicit, at_array)?
            }
        };
        self.fold(Expr::Call {
            function: quantifier,
            args: vec![input.clone(), array],
            ty: SqlType::Bool,
            position: at,
        })
        .map(Some)
    }

    /// Which of the functions of arrays of any type a call means, its arguments cast; `None` when it means none of them.
    pub(crate) fn polymorphic(
        &mut self,
        all: &[&'static Scalar],
        args: &[Located],
    ) -> Result<Option<(&'static Scalar, Vec<Located>)>> {
        // `array_append(NULL, 1)`: what stands beside says what the array is of.
        let is_literal = |arg: &Expr| matches!(arg, Expr::Literal { ty: SqlType::Unknown, .. });
        let takes_any = all.first().is_some_and(|it| {
            matches!(it.name, "array_append" | "array_prepend" | "array_remove" | "array_position")
        });
        let has_array =
            |(arg, _): &Located| matches!(arg.ty(), SqlType::Array(_)) || takes_any && is_literal(arg);
        if !args.iter().any(has_array) {
            return Ok(None);
        }
        for function in all {
            let takes = function.args.len() == args.len() && function.args.contains(&SqlType::ANY_ARRAY);
            if !takes {
                continue;
            }
            let Some(element) = element_of(self.catalog, function, args) else { continue };
            let vector = args.iter().map(|it| it.0.ty()).find(SqlType::is_vector);
            let mut cast = Vec::with_capacity(args.len());
            for ((arg, at), place) in args.iter().cloned().zip(function.args) {
                let target = match *place {
                    SqlType::ANY_ARRAY => match vector {
                        Some(vector) if arg.ty() == SqlType::Unknown => vector,
                        _ => element.array().unwrap_or(element),
                    },
                    SqlType::Unknown => element,
                    other => other,
                };
                let arg = match arg.ty().base() == target.base() {
                    true => arg,
                    false => self.coerce(arg, target, CastContext::Implicit, at)?,
                };
                cast.push((arg, at));
            }
            return Ok(Some((function, cast)));
        }
        Ok(None)
    }
}

/// The element type that a function's arguments agree on, if they fit its signature.
fn element_of(catalog: &Catalog, function: &Scalar, args: &[Located]) -> Option<SqlType> {
    let strict = matches!(function.name, "=" | "<>" | "<" | "<=" | ">" | ">=" | "@>" | "<@" | "&&");
    let mut elements = Vec::new();
    for ((arg, at), place) in args.iter().zip(function.args) {
        match (*place, arg.ty()) {
            (SqlType::ANY_ARRAY, SqlType::Array(element)) => elements.push((element.ty().base(), *at)),
            (SqlType::ANY_ARRAY | SqlType::Unknown, SqlType::Unknown) => {}
            (SqlType::ANY_ARRAY, _) | (SqlType::Unknown, SqlType::Array(_)) => return None,
            (SqlType::Unknown, ty) => elements.push((ty.base(), *at)),
            (place, ty) if is_implicit(ty, place) => {}
            _ => return None,
        }
    }
    // `array_append(NULL, 'a')`: literals alone are texts.
    let first = elements.first().map_or(SqlType::Text, |it| it.0);
    if elements.is_empty() {
        return Some(first);
    }
    if strict && elements.iter().any(|it| it.0 != first) {
        return None;
    }
    // Beside `regclass` or the like, a literal holds names.
    let named = args.iter().find_map(|(arg, _)| arg.ty().named_objects()).map(SqlType::Reg);
    common_type(catalog, "ARRAY", &elements)
        .ok()
        .map(|ty| named.filter(|_| ty == SqlType::Int8).unwrap_or(ty.base()))
}

/// Which bounds a slice has (bits), and how many subscripts.
pub(crate) fn slice_shape(given: i32, subscripts: &[Subscript]) -> [Expr; 2] {
    let number = |value| Expr::Literal { value: Datum::Int4(value), ty: SqlType::Int4 };
    [number(given), number(subscripts.len() as i32)]
}

/// A list of types in which nothing stands for any array.
pub(crate) fn is_any(ty: SqlType) -> bool {
    ty == SqlType::Array(Element::ANY)
}
