//! Walks an expression's tree.

use super::collation::{Collation, Rules};
use super::convert::{mismatch, unsigned};
use super::operators::comparator;
use super::parse::{DEPTH_MAX, too_deep};
use super::relation::last_name;
use super::value::{Class, Origin, SCALE_MAX, Value};
use super::{Translator, refusal, refuse_if};
use orrery_base::{Error, Result, SqlState};
use sqlparser::ast::{self, BinaryOperator as Operator, CastKind, DataType, Expr, InTarget};

impl Translator<'_> {
    pub(super) fn expression(&mut self, expr: &Expr) -> Result<Value> {
        let value = self.nested(|translator| translator.node(expr))?;
        // The engine must recognize an expression of GROUP BY inside of others.
        let mut groups = self.scopes.last().into_iter().flat_map(|scope| &scope.groups);
        match value.class {
            Class::Text(_) | Class::Decimal { .. } | Class::Bits
                if groups.any(|group| *group == value.sql) =>
            {
                self.key(&value)
            }
            _ => Ok(value),
        }
    }

    /// Errors: 54001 if the recursion is too deep.
    pub(super) fn nested<T>(&mut self, translate: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth == 2 * DEPTH_MAX {
            return Err(too_deep());
        }
        self.depth += 1;
        let translated = translate(self);
        self.depth -= 1;
        translated
    }

    pub(super) fn expressions<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<Vec<Value>> {
        exprs.into_iter().map(|expr| self.expression(expr)).collect()
    }

    pub(super) fn condition(&mut self, expr: &Expr) -> Result<Value> {
        let value = self.expression(expr)?;
        self.truth(&value)
    }

    fn node(&mut self, expr: &Expr) -> Result<Value> {
        match expr {
            Expr::Identifier(name) => self.column(None, name),
            Expr::CompoundIdentifier(parts) => match parts.as_slice() {
                [table, name] | [_, table, name] => self.column(Some(table), name),
                _ => Err(refusal(expr)),
            },
            Expr::Value(value) => self.constant(&value.value),
            Expr::Nested(inner) => self.expression(inner),
            Expr::UnaryOp { op, expr } => self.expression(expr).and_then(|operand| self.unary(*op, &operand)),
            Expr::BinaryOp { .. } => self.chain(expr),
            Expr::Case { operand, conditions, else_result, .. } => {
                self.case(operand.as_deref(), conditions, else_result.as_deref())
            }
            Expr::Cast { kind: CastKind::Cast, expr, data_type, format: None }
            | Expr::Convert { is_try: false, expr, data_type: Some(data_type), charset: None, .. } => {
                self.expression(expr).and_then(|value| self.cast(&value, data_type))
            }
            Expr::Convert { expr, data_type: None, charset: Some(charset), .. }
                if last_name(charset)?.eq_ignore_ascii_case("utf8mb4") =>
            {
                self.expression(expr).and_then(|value| self.cast(&value, &DataType::Char(None)))
            }
            Expr::TypedString(typed) if typed.data_type == DataType::Date => {
                self.cast(&self.constant(&typed.value.value)?, &typed.data_type)
            }
            Expr::TypedString(typed) if matches!(typed.data_type, DataType::Timestamp(..)) => {
                self.timestamp(&self.constant(&typed.value.value)?)
            }
            Expr::Collate { expr, collation } => {
                let value = self.expression(expr)?;
                let rules = self.named_collation(last_name(collation)?)?;
                self.collated(&self.text(&value)?, Collation::of_clause(rules))
            }
            Expr::Subquery(query) => {
                let rows = self.query(query)?;
                let [column] = rows.columns.as_slice() else { return Err(operand_count(1)) };
                let origin =
                    if column.value.origin == Origin::Volatile { Origin::Volatile } else { Origin::Computed };
                Ok(Value { sql: format!("({})", rows.sql), class: column.value.class, origin })
            }
            Expr::Function(function) => self.call(function),
            Expr::Substring { .. }
            | Expr::Trim { .. }
            | Expr::Position { .. }
            | Expr::Extract { .. }
            | Expr::Ceil { .. }
            | Expr::Floor { .. } => self.call_with_keywords(expr),
            _ => self.predicate(expr),
        }
    }

    pub(super) fn constant(&self, constant: &ast::Value) -> Result<Value> {
        match constant {
            ast::Value::Null => Ok(Value::null()),
            ast::Value::Boolean(truth) => Ok(Value::new(truth.to_string(), Class::Truth)),
            ast::Value::Number(digits, _) => Value::number(digits),
            ast::Value::SingleQuotedString(text) => Ok(Value::text(text)),
            ast::Value::Placeholder(placeholder) => self.source.constant(placeholder),
            _ => Err(refusal(constant)),
        }
    }

    fn predicate(&mut self, expr: &Expr) -> Result<Value> {
        let (value, is_negated) = match expr {
            Expr::IsNull(inner) | Expr::IsUnknown(inner) => {
                (self.expression(inner)?.map("#0 IS NULL", Class::Truth)?, false)
            }
            Expr::IsNotNull(inner) | Expr::IsNotUnknown(inner) => {
                (self.expression(inner)?.map("#0 IS NOT NULL", Class::Truth)?, false)
            }
            Expr::IsTrue(inner) | Expr::IsNotTrue(inner) => {
                (self.condition(inner)?.map("#0 IS TRUE", Class::Truth)?, matches!(expr, Expr::IsNotTrue(_)))
            }
            Expr::IsFalse(inner) | Expr::IsNotFalse(inner) => (
                self.condition(inner)?.map("#0 IS FALSE", Class::Truth)?,
                matches!(expr, Expr::IsNotFalse(_)),
            ),
            Expr::Between { expr, negated, low, high } => {
                let values = self.expressions([&**expr, low, high])?;
                let values = self.comparable(&values)?;
                (
                    Value::of("#0 >= #1 AND #0 <= #2", Class::Truth, &[&values[0], &values[1], &values[2]])?,
                    *negated,
                )
            }
            Expr::In { expr, target: InTarget::List(list), negated, global: false } => {
                (self.in_list(expr, list)?, *negated)
            }
            Expr::In { expr, target: InTarget::Subquery(query), negated, global: false } => {
                (self.quantified(expr, "IN", query)?, *negated)
            }
            Expr::AnyOp { left, compare_op, right, .. } | Expr::AllOp { left, compare_op, right } => {
                let Expr::Subquery(query) = &**right else { return Err(refusal(expr)) };
                let quantifier = if matches!(expr, Expr::AllOp { .. }) { "ALL" } else { "ANY" };
                (self.quantified(left, &format!("{} {quantifier}", comparator(compare_op)?), query)?, false)
            }
            Expr::Like { negated, any: false, expr, pattern, escape_char } => {
                let values =
                    self.expressions([expr, pattern].into_iter().chain(escape_char).map(Box::as_ref))?;
                (self.like(&values[0], &values[1], values.get(2))?, *negated)
            }
            Expr::RLike { negated, expr, pattern, .. } => {
                let values = self.expressions([&**expr, pattern])?;
                (self.regexp(&values[0], &values[1])?, *negated)
            }
            Expr::Exists { subquery, negated } => {
                (Value::new(format!("(EXISTS ({}))", self.query(subquery)?.sql), Class::Truth), *negated)
            }
            _ => return Err(refusal(expr)),
        };
        if is_negated { value.map("NOT #0", Class::Truth) } else { Ok(value) }
    }

    /// Operators group to the left, so a long chain is walked in a loop.
    fn chain(&mut self, expr: &Expr) -> Result<Value> {
        let (mut first, mut links) = (expr, Vec::new());
        while let Expr::BinaryOp { left, op, right } = first {
            links.push((op, &**right));
            first = left;
        }
        let mut links = links.into_iter().rev().peekable();
        let mut value = match (first, links.peek().copied()) {
            (Expr::Tuple(left), Some((operator, Expr::Tuple(right)))) => {
                links.next();
                self.row_comparison(operator, left, right)?
            }
            (Expr::Interval(interval), Some((Operator::Plus, date))) => {
                links.next();
                self.expression(date).and_then(|date| self.shifted(&date, "+", interval))?
            }
            _ => self.expression(first)?,
        };
        while let Some((operator, right)) = links.next() {
            value = match (operator, right) {
                (Operator::And | Operator::Or, _) => {
                    let mut terms = vec![self.truth(&value)?, self.condition(right)?];
                    while let Some((_, term)) = links.next_if(|(next, _)| *next == operator) {
                        terms.push(self.condition(term)?);
                    }
                    Value::list(&terms, &format!(" {operator} ")).map("#0", Class::Truth)?
                }
                (Operator::Plus | Operator::Minus, Expr::Interval(interval)) => {
                    self.shifted(&value, &operator.to_string(), interval)?
                }
                _ => self.expression(right).and_then(|right| self.binary(operator, &value, &right))?,
            };
        }
        Ok(value)
    }

    fn row_comparison(&mut self, operator: &Operator, left: &[Expr], right: &[Expr]) -> Result<Value> {
        if left.len() != right.len() {
            return Err(operand_count(left.len()));
        }
        let (mut lefts, mut rights) = (Vec::new(), Vec::new());
        for (left, right) in left.iter().zip(right) {
            let mut pair = self.expressions([left, right]).and_then(|pair| self.comparable(&pair))?;
            rights.extend(pair.pop());
            lefts.extend(pair.pop());
        }
        let rows = [&Value::list(&lefts, ", "), &Value::list(&rights, ", ")];
        Value::of(&format!("(#0) {} (#1)", comparator(operator)?), Class::Truth, &rows)
    }

    fn in_list(&mut self, subject: &Expr, list: &[Expr]) -> Result<Value> {
        if let Expr::Tuple(fields) = subject {
            let cases = list.iter().map(|row| match row {
                Expr::Tuple(row) => self.row_comparison(&Operator::Eq, fields, row),
                _ => Err(operand_count(fields.len())),
            });
            return Value::list(&cases.collect::<Result<Vec<_>>>()?, " OR ").map("#0", Class::Truth);
        }
        let values = self.expressions([subject].into_iter().chain(list))?;
        // Members of different kinds are each compared in their own way.
        let kind = |value: &Value| (value.class.is_text(), value.class.is_exact());
        let mut kinds = values[1..].iter().filter(|value| value.class != Class::Null).map(kind);
        if kinds.next().is_some_and(|first| kinds.any(|other| other != first)) {
            values[0].check_repeatable()?;
            let cases = values[1..].iter().map(|member| self.comparison(&Operator::Eq, &values[0], member));
            return Value::list(&cases.collect::<Result<Vec<_>>>()?, " OR ").map("#0", Class::Truth);
        }
        let values = self.comparable(&values)?;
        Value::of("#0 IN (#1)", Class::Truth, &[&values[0], &Value::list(&values[1..], ", ")])
    }

    /// `subject IN (query)`, `subject > ALL (query)` and their like.
    fn quantified(&mut self, subject: &Expr, operator: &str, query: &ast::Query) -> Result<Value> {
        let fields = if let Expr::Tuple(fields) = subject {
            self.expressions(fields)?
        } else {
            vec![self.expression(subject)?]
        };
        let rows = self.query(query)?;
        let (from, relation) = self.derived(rows, "");
        if fields.len() != relation.columns.len() {
            return Err(operand_count(fields.len()));
        }
        let (mut lefts, mut rights) = (Vec::new(), Vec::new());
        for (field, column) in fields.into_iter().zip(relation.columns) {
            refuse_if(column.value.class == Class::Null, "a subquery that selects NULL")?;
            let mut pair = self.comparable(&[field, column.value])?;
            rights.extend(pair.pop());
            lefts.extend(pair.pop());
        }
        let operands =
            [&Value::list(&lefts, ", "), &Value::list(&rights, ", "), &Value::new(from, Class::Other)];
        Value::of(&format!("(#0) {operator} (SELECT #1 FROM #2)"), Class::Truth, &operands)
    }

    fn case(
        &mut self,
        subject: Option<&Expr>,
        branches: &[ast::CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<Value> {
        let subject = subject.map(|subject| self.expression(subject)).transpose()?;
        subject.as_ref().map_or(Ok(()), Value::check_repeatable)?;
        let mut conditions = Vec::new();
        for branch in branches {
            let value = self.expression(&branch.condition)?;
            conditions.push(match &subject {
                Some(subject) => self.comparison(&Operator::Eq, subject, &value)?,
                None => self.truth(&value)?,
            });
        }
        let results = self.expressions(branches.iter().map(|branch| &branch.result).chain(otherwise))?;
        self.choice(&conditions, &results)
    }

    /// The result beside the first condition that holds. One more result is for when none does.
    pub(super) fn choice(&self, conditions: &[Value], results: &[Value]) -> Result<Value> {
        let results = self.unified(results)?;
        let mut parts = Vec::new();
        for (index, result) in results.iter().enumerate() {
            match conditions.get(index) {
                Some(condition) => parts.extend([
                    Value::new("WHEN", Class::Other),
                    condition.clone(),
                    Value::new("THEN", Class::Other),
                ]),
                None => parts.push(Value::new("ELSE", Class::Other)),
            }
            parts.push(result.clone());
        }
        Value::list(&parts, " ").map("CASE #0 END", results[0].class)
    }

    fn cast(&self, value: &Value, ty: &DataType) -> Result<Value> {
        let text = Class::Text(Collation::of_column(Rules::Insensitive));
        match ty {
            DataType::Char(None) => self.text(value)?.map("#0::text", text),
            DataType::Char(Some(ast::CharacterLength::IntegerLength { length, .. })) => {
                refuse_if(self.is_strict, "CAST to CHAR with a length in a change")?;
                self.text(value)?.map(&format!("left(#0, {length})"), text)
            }
            DataType::Binary(None) => self.bytes(value),
            DataType::Signed | DataType::SignedInteger if value.class == Class::Bits => {
                Ok(value.with_class(Class::Integer))
            }
            DataType::Signed | DataType::SignedInteger => self.integer(value),
            DataType::Unsigned | DataType::UnsignedInteger => unsigned(&self.integer(value)?),
            DataType::Decimal(digits) | DataType::Dec(digits) => {
                let (precision, scale) = decimal_digits(digits)?;
                self.exact(value)?.map(&format!("#0::numeric({precision}, {scale})"), Class::decimal(scale))
            }
            DataType::Double(ast::ExactNumberInfo::None) | DataType::Real => {
                Ok(self.double(value)?.with_class(Class::Double))
            }
            DataType::Date => self.moment(value)?.map("#0::date", Class::Date),
            DataType::Datetime(precision @ (None | Some(..=6))) => {
                let precision = precision.unwrap_or(0) as u8;
                self.moment(value)?.map(&format!("#0::timestamp({precision})"), Class::DateTime { precision })
            }
            DataType::Time(None, _) => self.time(value)?.map("#0::time(0)", Class::Time { precision: 0 }),
            DataType::JSON if value.class.is_text() => self.text(value)?.map("#0::jsonb", Class::Json),
            DataType::JSON => self.json(value),
            _ => Err(mismatch(value.class, &ty.to_string())),
        }
    }
}

/// The precision and the scale of a DECIMAL.
pub(super) fn decimal_digits(digits: &ast::ExactNumberInfo) -> Result<(u64, u8)> {
    let (precision, scale) = match *digits {
        ast::ExactNumberInfo::None => (10, 0),
        ast::ExactNumberInfo::Precision(precision) => (precision, 0),
        ast::ExactNumberInfo::PrecisionAndScale(precision, scale) => (precision, scale),
    };
    match u8::try_from(scale) {
        Ok(scale @ ..=SCALE_MAX) if u64::from(scale) <= precision && precision <= 65 => {
            Ok((precision, scale))
        }
        _ => Err(refusal(&format!("DECIMAL{digits}"))),
    }
}

fn operand_count(count: usize) -> Error {
    Error::new(SqlState::SYNTAX_ERROR, format!("the operand should have {count} columns"))
}
