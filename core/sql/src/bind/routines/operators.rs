//! Uses of users' operators. Each becomes a call of the operator's function.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::expr::Located;
use crate::bind::stored::record::Meaning;
use orrery_base::{Error, Result};
use orrery_expr::Expr;
use orrery_parse::ast::{Name, OperatorLookup};
use orrery_types::catalog::{Function, FunctionKind, SupportFunction};
use orrery_types::datum::Datum;
use orrery_types::{CastContext, SqlType, names};
use std::sync::Arc;

impl Binder<'_> {
    /// An operator that the statement names by its symbol, built in or not. Errors: 42883, 42725, 42501.
    pub(crate) fn written_operator(
        &mut self,
        op: &str,
        lookup: &OperatorLookup,
        args: Vec<Located>,
        at: u32,
    ) -> Result<Expr> {
        let all = match lookup {
            OperatorLookup::BuiltIn => Vec::new(),
            OperatorLookup::OfOperands => self.operators_of_operands(op, &args),
            OperatorLookup::Path => self.names().users_operators(op),
            OperatorLookup::Schema(schema) => self.names().users_operators(&names::written(schema, op)),
        };
        let may_be_built_in = matches!(lookup, OperatorLookup::Path | OperatorLookup::OfOperands);
        let Some(operator) = self.operator_overload(op, &all, &args, may_be_built_in, at)? else {
            return self.operator(op, args, at);
        };
        self.access().require_usage(&operator.name)?;
        self.record_meaning(at, || Meaning::Operator(operator.id));
        self.operator_call(&operator, args, at)
    }

    /// See [`OperatorLookup::OfOperands`].
    fn operators_of_operands(&self, op: &str, args: &[Located]) -> Vec<Arc<Function>> {
        let owner = |object| self.catalog.access.of(object).owner;
        let belongs_to_operand = |operator: &Function| {
            args.iter().zip(&operator.parameters).any(|((operand, _), parameter)| match operand.ty() {
                ty @ (SqlType::Enum(id) | SqlType::Record(id)) => {
                    id != 0 && parameter.ty.plain() == Some(ty) && owner(id) == owner(operator.id)
                }
                _ => false,
            })
        };
        let named = self
            .catalog
            .functions
            .values()
            .filter(|function| function.is_operator() && names::last(&function.name) == op);
        named.filter(|operator| belongs_to_operand(operator)).cloned().collect()
    }

    pub(crate) fn operator_call(
        &mut self,
        operator: &Function,
        mut args: Vec<Located>,
        at: u32,
    ) -> Result<Expr> {
        for ((arg, at), parameter) in args.iter_mut().zip(&operator.parameters) {
            if let Some(ty) = parameter.ty.plain() {
                *arg =
                    self.coerce(std::mem::replace(arg, Expr::bool(true)), ty, CastContext::Implicit, *at)?;
            }
        }
        let function = match &operator.kind {
            FunctionKind::Operator(SupportFunction::BuiltIn(name)) => {
                return self.plain_call(&Name { text: name.clone(), at: 0 }, args, at);
            }
            FunctionKind::Operator(SupportFunction::User(id)) => self.catalog.functions.get(id).cloned(),
            _ => None,
        };
        let call = self.call_by_id(
            &function.ok_or_else(|| Error::internal("an operator without its function"))?,
            args,
            at,
        )?;
        let value = self.scalar_body(&call)?;
        self.domain_result(&call, value)
    }

    /// Many built-in operators have no signature in a table, so the operator is tried.
    pub(crate) fn has_built_in_operator(&self, op: &str, types: &[SqlType]) -> bool {
        let mut context = BindContext::unchecked(self.catalog);
        let binder = &mut context.binder();
        let stand_in = |&ty: &SqlType| match ty {
            SqlType::Unknown => (Expr::Literal { value: Datum::Null, ty }, 0),
            _ => (Expr::Column { id: binder.column(ty), ty }, 0),
        };
        let args = types.iter().map(stand_in).collect();
        binder.operator(op, args, 0).is_ok()
    }
}
