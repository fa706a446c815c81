//! Casts to user-defined types, and the checks of a domain.

use crate::bind::binder::Binder;
use crate::bind::definitions::user_types::{Meant, value_scope};
use crate::bind::expressions::expr::{ExprBinder, location};
use crate::bind::expressions::logical_types::Typed;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{CastContext, enums};
use orrery_expr::shared_value::EachElement;
use orrery_parse::ast::{self, NamedType};
use orrery_types::catalog::{Check, Domain, UserType};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, names};

impl ExprBinder<'_, '_> {
    /// `input::name`
    pub(crate) fn named_cast(&mut self, input: &ast::Expr, named: &NamedType, at: u32) -> Result<Typed> {
        if named.name.text == "anyarray" && !named.is_array {
            let array = self.expr(input)?;
            let refusal = Error::new(
                SqlState::CANNOT_COERCE,
                format!("cannot cast type {} to anyarray", array.ty().base_name()),
            );
            return array.ty().element().map(|_| array.into()).ok_or(refusal.at(at));
        }
        let Meant { ty, domain } = self.binder.names().named_type(named)?;
        let at_input = location(input);
        let inner = match (&input.kind, ty.layout()) {
            (ast::ExprKind::Array(items), SqlType::Array(_)) => {
                self.array_constructor(items, ty.element(), at_input)?.expr
            }
            _ => self.expr(input)?,
        };
        let at = if inner.ty() == SqlType::Unknown { at_input } else { at };
        if ty == SqlType::Record(0) && !matches!(inner.ty(), SqlType::Record(_)) {
            if let Expr::Literal { value: Datum::Null, .. } = inner {
                return Ok(Expr::Literal { value: Datum::Null, ty }.into());
            }
            return Err(Error::unsupported("input of anonymous composite types").at(at));
        }
        if let (Some(signature), Some(domain), Some(index)) =
            (&self.binder.shared.signature, &domain, self.binder.shared.parameters.untyped(&inner))
        {
            signature
                .borrow_mut()
                .domains
                .insert(index, crate::system::declared_oid(self.binder.catalog, ty, Some(domain.id)) as u32);
        }
        let inner = self.binder.with_users_cast(inner, ty, CastContext::Explicit, at_input)?;
        let cast = self.binder.coerce(inner, ty, CastContext::Explicit, at)?;
        match domain {
            Some(domain) => {
                let checked = self.binder.checked(cast, &domain, at)?;
                Ok(Typed { expr: self.binder.with_collation_of(domain.id, checked), domain: Some(domain.id) })
            }
            None => Ok(cast.into()),
        }
    }
}

impl Binder<'_> {
    /// A value with a domain's constraints looked at. Errors: 0A000 for volatile values.
    pub(crate) fn checked(&mut self, mut value: Expr, ty: &UserType, at: u32) -> Result<Expr> {
        let domains = self.catalog.domains(ty.id);
        if domains.iter().all(|domain| domain.checks.is_empty() && !domain.not_null) {
            return Ok(value);
        }
        let shared = self.share(&mut value);
        let text = |text: &str| Expr::Literal { value: Datum::Text(text.into()), ty: SqlType::Text };
        let mut result = value.clone();
        let tests = self.domain_tests(&value, ty.id, at)?;
        self.shared.limits.check_height(tests.len(), at)?;
        for (test, name) in tests {
            let out = result.ty();
            let name = name.as_deref().map_or(crate::bind::null(SqlType::Text), text);
            let args = vec![result, test, text(names::last(&ty.name)), name];
            result = Expr::Call { function: &enums::CHECKED, args, ty: out, position: at };
        }
        Ok(shared.within(result))
    }

    /// What a domain requires of a value, or of each element of an array: conditions with their names. NOT NULL has none.
    pub(crate) fn domain_tests(
        &mut self,
        whole: &Expr,
        id: u32,
        at: u32,
    ) -> Result<Vec<(Expr, Option<String>)>> {
        let (domains, mut tests) = (self.catalog.domains(id), Vec::new());
        let element = whole.ty().element().filter(|_| self.catalog.is_array_of_domain(whole.ty(), id));
        let each = element.map(|ty| EachElement::new(self.column(ty), ty));
        let value = each.as_ref().map_or(whole, |it| &it.placeholder);
        if domains.iter().any(|domain| domain.not_null) {
            tests.push((Expr::Not(Box::new(Expr::IsNull(Box::new(value.clone())))), None));
        }
        for domain in domains {
            for Check { name, expression, .. } in &domain.checks {
                self.shared.limits.check_copies(whole, tests.len() + 2, at)?;
                let tree = orrery_parse::stored::expression(expression)?;
                let bound = self.for_stored_text().domain_check(domain, &tree, value)?;
                tests.push((crate::bind::without_positions(bound), Some(name.clone())));
            }
        }
        let Some(each) = each else { return Ok(tests) };
        Ok(tests.into_iter().map(|(test, name)| (each.passes(whole.clone(), test), name)).collect())
    }

    /// A domain's CHECK over a value.
    pub(crate) fn domain_check(&mut self, domain: &Domain, tree: &ast::Expr, value: &Expr) -> Result<Expr> {
        let ty = domain.base.layout();
        let id = self.column(ty);
        let scope = value_scope(id, ty);
        let bound = self.outside_plans().condition(&scope, tree, "CHECK")?;
        if bound.any(&mut |it| matches!(it, Expr::Subquery { .. })) {
            return Err(Error::unsupported("subquery in a check constraint").at(tree.at));
        }
        Ok(bound.replace_columns(&|it| (it == id).then(|| value.clone())))
    }
}
