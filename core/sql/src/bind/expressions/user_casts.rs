//! Uses of the casts that users define.
//!
//! - CAST1: a user's cast serves the casts that a statement writes, its assignments and its implicit casts. It never serves the binder's
//!   own conversions through text, such as those of COPY.
//! - CAST2: a stored definition calls a cast by its id. So it depends on that cast, and a later one does not change what an index holds.

use super::coerce::is_implicit;
use super::expr::Located;
use super::resolve::{Choice, Signature, choose, narrow, place, takes_count};
use crate::bind::binder::Binder;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_parse::ast::Name;
use orrery_types::catalog::{Catalog, UserCast, ValueType};
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType};

/// The user's cast that `context` allows, with its id. As in PostgreSQL, a cast of a domain is never found.
pub(super) fn find(
    catalog: &Catalog,
    from: SqlType,
    to: SqlType,
    context: CastContext,
) -> Option<(u32, &UserCast)> {
    let [source, target] = [from, to].map(|ty| ValueType::Plain(ty.base_of_value()));
    // Most conversions are of these kinds, and need no search.
    if from == SqlType::Unknown || source == target || from.is_numeric() && to.is_numeric() {
        return None;
    }
    catalog.cast_between(source, target).filter(|(_, cast)| cast.context <= context)
}

impl Binder<'_> {
    /// Applies the user's cast from the value's type to `target`, if `context` allows one. The caller still applies the type modifier.
    /// `at` is the position of the value.
    pub(crate) fn with_users_cast(
        &mut self,
        value: Expr,
        target: SqlType,
        context: CastContext,
        at: u32,
    ) -> Result<Expr> {
        let from = value.ty();
        let Some((id, cast)) = find(self.catalog, from, target, context) else { return Ok(value) };
        let is_written = context == CastContext::Explicit;
        if is_written && self.reads_definition() || self.shared.parameters.is_read_as(&value, target) {
            return Ok(value);
        }
        self.record(at, |recorder| {
            if is_written || recorder.types.get(&at) == Some(&from) {
                recorder.users_casts.insert(at, id);
            }
        });
        self.apply_cast(cast, (value, at))
    }

    pub(crate) fn apply_cast(&mut self, cast: &UserCast, (value, at): Located) -> Result<Expr> {
        let damaged = || Error::internal("a cast without its type or function");
        let converted = match cast.function {
            Some(id) => {
                let function = self.catalog.functions.get(&id).cloned().ok_or_else(damaged)?;
                let call = self.call_by_id(&function, vec![(value, at)], at)?;
                let result = self.scalar_body(&call)?;
                self.domain_result(&call, result)?
            }
            None => self.printed_for_cast(value, at)?,
        };
        self.coerce(converted, cast.target.plain().ok_or_else(damaged)?, CastContext::Explicit, at)
    }

    /// [`choose`], which falls back on users' implicit casts where nothing fits without them. `types` are the bases of `given`.
    pub(super) fn choose_with_casts<'c, T: Signature>(
        &self,
        all: &[&'c T],
        given: impl Iterator<Item = SqlType> + Clone,
        types: &[SqlType],
        is_operator: bool,
    ) -> Choice<'c, T> {
        let choice = choose(all, types, is_operator);
        if !matches!(choice, Choice::None) {
            return choice;
        }
        let implicit = Vec::from_iter(
            self.catalog.casts().map(|(_, cast)| cast).filter(|cast| cast.context == CastContext::Implicit),
        );
        let has_cast = |from: SqlType, to: SqlType| {
            implicit.iter().any(|cast| {
                cast.source == ValueType::Plain(from.base_of_value())
                    && matches!(cast.target, ValueType::Plain(target) if target.base() == to)
            })
        };
        let fits = |candidate: &T| {
            let pairs = || given.clone().enumerate().map(|(index, from)| (from, place(candidate, index)));
            takes_count(candidate, types.len())
                && pairs().any(|(from, to)| has_cast(from, to))
                && pairs()
                    .all(|(from, to)| to == SqlType::Unknown || is_implicit(from, to) || has_cast(from, to))
        };
        narrow(all.iter().copied().filter(|&candidate| fits(candidate)).collect(), types)
    }

    /// Whether the text at hand was resolved when it was stored (CAST2).
    pub(crate) fn reads_definition(&self) -> bool {
        let function = self.calls.last().and_then(|frame| self.catalog.functions.get(&frame.function));
        self.reading.is_stored
            || !self.views.is_empty()
            || function.is_some_and(|function| function.body.is_resolved())
    }

    /// The first half of WITH INOUT.
    fn printed_for_cast(&mut self, value: Expr, at: u32) -> Result<Expr> {
        let is_boolean = value.ty() == SqlType::Bool;
        let text = self.coerce(value, SqlType::Text, CastContext::Explicit, at)?;
        if !is_boolean {
            return Ok(text);
        }
        // A Boolean is cast to `true`, but printed as `t`.
        let one = Expr::Literal { value: Datum::Int4(1), ty: SqlType::Int4 };
        self.plain_call(&Name { text: "left".to_owned(), at }, vec![(text, 0), (one, 0)], at)
    }
}
