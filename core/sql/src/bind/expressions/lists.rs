//! `IN` over a list of expressions.

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::common_type;
use crate::bind::expressions::expr::{ExprBinder, Located, location, negate_if};
use crate::bind::expressions::subquery::compared_type;
use orrery_base::Result;
use orrery_expr::Expr;
use orrery_parse::ast;
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType};

impl ExprBinder<'_, '_> {
    /// `input IN (list)`
    pub(crate) fn in_list(
        &mut self,

        input: &ast::Expr,
        list: &[ast::Expr],
        negated: bool,
        at: u32,
    ) -> Result<Expr> {
        let at_input = location(input);
        let mut bound = self.expr(input)?;
        let mut items = Vec::with_capacity(list.len());
        for item in list {
            items.push((self.expr(item)?, location(item)));
        }
        let literals = items.len() > 1 && items.iter().all(|(item, _)| matches!(item, Expr::Literal { .. }));
        if literals && let Some(test) = self.binder.literal_list(&bound, at_input, &items)? {
            return Ok(negate_if(test, negated));
        }
        let shared = self.binder.share(&mut bound);
        self.binder.share_type((bound.ty(), at_input), &mut items)?;
        self.binder.shared.limits.check_copies(&bound, items.len(), at)?;
        let mut tests = Vec::with_capacity(items.len());
        for item in items {
            tests.push(self.binder.operator("=", vec![(bound.clone(), at_input), item], at)?);
        }
        let test = if tests.len() == 1 { tests.pop().expect("there is one") } else { Expr::Or(tests) };
        Ok(negate_if(shared.within(test), negated))
    }
}

impl Binder<'_> {
    /// Several items that no row can change have one type, to which the input adds its own.
    fn share_type(&mut self, input: (SqlType, u32), items: &mut [Located]) -> Result<()> {
        // A parameter takes the type of a known input by itself.
        let is_open = |item: &Expr| matches!(item, Expr::Param { ty: SqlType::Unknown, .. });
        let is_fixed = |item: &Expr| !item.has_columns() && (input.0 == SqlType::Unknown || !is_open(item));
        let mut types = vec![input];
        types.extend(items.iter().filter(|it| is_fixed(&it.0)).map(|(item, at)| (item.ty(), *at)));
        if types.len() < 3 {
            return Ok(());
        }
        let Ok(common) = common_type(self.catalog, "IN", &types) else { return Ok(()) };
        for (item, at) in items.iter_mut().filter(|it| is_fixed(&it.0)) {
            // Strings beside a `regclass` are names.
            let ty = if matches!(input.0, SqlType::Reg(_)) && item.ty() == SqlType::Unknown {
                input.0
            } else {
                common.base()
            };
            *item = self.coerce(item.clone(), ty, CastContext::Implicit, *at)?;
        }
        Ok(())
    }

    /// A list of constants of the input's type; `None` when the types differ too much.
    pub(crate) fn literal_list(
        &mut self,
        input: &Expr,
        at_input: u32,
        items: &[Located],
    ) -> Result<Option<Expr>> {
        let mut types = vec![(input.ty(), at_input)];
        types.extend(items.iter().map(|(item, at)| (item.ty(), *at)));
        let Ok(common) = common_type(self.catalog, "IN", &types) else { return Ok(None) };
        if matches!(input.ty(), SqlType::Reg(_))
            || matches!(common, SqlType::TextBacked(kind) if !kind.has_order())
            || self.has_nondeterministic([input])
            || self.has_own_operator("=", input.ty())
            || compared_type(input.ty(), common).is_some_and(|ty| ty != common.base())
        {
            return Ok(None);
        }
        let target = if input.ty().base() == common.base() { input.ty() } else { common.base() };
        let input = self.coerce(input.clone(), target, CastContext::Implicit, at_input)?;
        let mut list = Vec::with_capacity(items.len());
        for (item, at) in items {
            // Without the modifier: `'abcd'` is not cut to varchar(3), nor 1.25 rounded to numeric(5,1). Names are cut, as identifiers.
            let plain = if target == SqlType::Name { target } else { target.base() };
            let item = self.beside_ctid(&input, (item.clone(), *at))?;
            let item = self.coerce(item, plain, CastContext::Implicit, *at)?;
            let Expr::Literal { value, .. } = item else { return Ok(None) };
            match (&value, target) {
                (Datum::Numeric(number), SqlType::Decimal { scale, .. })
                    if number.to_decimal128(scale).is_none() => {}
                _ => list.push(value),
            }
        }
        Ok(Some(Expr::InList { input: Box::new(input), list }))
    }
}
