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
            return self.built_in_operator(op, args, at);
        };
        self.access().require_usage(&operator.name)?;
        self.record_meaning(at, || Meaning::Operator(operator.id));
        self.operator_call(&operator, args, at)
    }

    /// An operator that a construct implies, such as IN or BETWEEN. Errors: 42883, 42725.
    pub(crate) fn operator(&mut self, op: &str, args: Vec<Located>, at: u32) -> Result<Expr> {
        match self.operator_of_row(op, &args, at)? {
            Some(operator) => {
                self.record_implied(&operator, at)?;
                self.operator_call(&operator, args, at)
            }
            None => self.built_in_operator(op, args, at),
        }
    }

    /// The user's operator that `op ANY (array)` applies to an input and an element, if no built-in one takes their types.
    /// Errors: 42725, 42501.
    pub(crate) fn operator_of_elements(
        &self,
        op: &str,
        lookup: &OperatorLookup,
        types: [SqlType; 2],
        at: u32,
    ) -> Result<Option<Arc<Function>>> {
        if let Some(mark) = self.open_mark().filter(|mark| mark.at == at) {
            return Ok(self.catalog.functions.get(&mark.operator).cloned());
        }
        let all = match lookup {
            OperatorLookup::BuiltIn | OperatorLookup::OfOperands => Vec::new(),
            OperatorLookup::Path => self.names().users_operators(op),
            OperatorLookup::Schema(schema) => self.names().users_operators(&names::written(schema, op)),
        };
        if all.is_empty() || *lookup == OperatorLookup::Path && self.has_built_in_operator(op, &types) {
            return Ok(None);
        }
        let operator =
            self.operator_overload(op, &all, &types.map(|ty| (crate::bind::null(ty), at)), false, at)?;
        if let Some(operator) = &operator {
            self.access().require_usage(&operator.name)?;
        }
        Ok(operator)
    }

    /// The type that such an operator gives to the elements of an array without a type. Errors: 42725.
    pub(crate) fn right_operand_type(
        &self,
        op: &str,
        lookup: &OperatorLookup,
        left: SqlType,
        at: u32,
    ) -> Result<Option<SqlType>> {
        let operator = self.operator_of_elements(op, lookup, [left, SqlType::Unknown], at)?;
        Ok(operator.and_then(|operator| operator.parameters.last()?.ty.plain()))
    }

    /// The operator by which the owner of a composite type has replaced that of all rows.
    pub(crate) fn operator_of_row(
        &self,
        op: &str,
        args: &[Located],
        at: u32,
    ) -> Result<Option<Arc<Function>>> {
        if !args.iter().any(|(operand, _)| self.has_own_operator(op, operand.ty())) {
            return Ok(None);
        }
        let mut all = self.operators_of_operands(op, args);
        all.retain(|operator| self.may_imply(operator));
        self.operator_overload(op, &all, args, true, at)
    }

    /// Whether a user's operator of this name takes this composite type, and may be implied here.
    pub(crate) fn has_own_operator(&self, op: &str, ty: SqlType) -> bool {
        let takes_it = |function: &Arc<Function>| {
            function.is_operator()
                && names::last(&function.name) == op
                && function.parameters.iter().any(|parameter| parameter.ty.plain() == Some(ty))
        };
        matches!(ty, SqlType::Record(1..))
            && self.catalog.functions.values().any(|function| takes_it(function) && self.may_imply(function))
    }

    /// Whether a user's operator compares two values of this type, and its function cannot become a plain expression.
    pub(crate) fn own_operator_needs_call(&mut self, op: &str, ty: SqlType, at: u32) -> Result<bool> {
        if !self.has_own_operator(op, ty) {
            return Ok(false);
        }
        let operands = vec![(Expr::Column { id: self.column(ty), ty }, at); 2];
        let Some(operator) = self.operator_of_row(op, &operands, at)? else { return Ok(false) };
        // The operator is only tried, so the statement does not keep its subqueries.
        let subquery_count = self.shared.statement.subqueries.len();
        let test = self.operator_call(&operator, operands, at)?;
        self.shared.statement.subqueries.truncate(subquery_count);
        Ok(test.any(&mut |part| matches!(part, Expr::Callee(_) | Expr::Subquery { .. })))
    }

    /// A stored definition implies no operator that is newer than it.
    fn may_imply(&self, operator: &Function) -> bool {
        self.open_mark().map_or_else(|| !self.reads_definition(), |mark| operator.id <= mark.operator)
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
        binder.built_in_operator(op, args, 0).is_ok()
    }
}
