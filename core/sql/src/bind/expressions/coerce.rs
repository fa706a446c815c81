//! Casts that nobody wrote, and those somebody did (PostgreSQL documentation, chapter 10).

use super::user_casts;
use crate::bind::binder::Binder;
use crate::bind::expressions::expr::Located;
use crate::bind::stored::record::Constant;
use orrery_base::{Cause, Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::{self, CastContext};
use orrery_types::Element;
use orrery_types::catalog::{Catalog, ValueType};
use orrery_types::civil::{IntervalFields, within_fields};
use orrery_types::datum::Datum;
use orrery_types::text_backed::TextBacked;
use orrery_types::{SqlType, text};

/// PostgreSQL's type categories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Category {
    Boolean,
    Numeric,
    String,
    DateTime,
    Timespan,
    BitString,
    Network,
    Range,
    Array,
    Unknown,
    User,
}

pub(crate) fn category(ty: SqlType) -> Category {
    match ty.base() {
        SqlType::Bool => Category::Boolean,
        SqlType::Text | SqlType::Char(_) => Category::String,
        SqlType::Date | SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz => Category::DateTime,
        SqlType::Array(_) => Category::Array,
        SqlType::Interval => Category::Timespan,
        SqlType::Unknown => Category::Unknown,
        SqlType::Bytea | SqlType::Uuid | SqlType::Json | SqlType::Jsonb => Category::User,
        SqlType::Record(_) | SqlType::Enum(_) | SqlType::Vector(..) => Category::User,
        SqlType::TextBacked(own) => match own.about().category {
            "D" => Category::DateTime,
            "I" => Category::Network,
            "N" => Category::Numeric,
            "R" => Category::Range,
            "S" => Category::String,
            "V" => Category::BitString,
            _ => Category::User,
        },
        _ => Category::Numeric,
    }
}

/// Whether the type is the preferred one of its category.
pub(crate) fn is_preferred(ty: SqlType) -> bool {
    matches!(ty, SqlType::Bool | SqlType::Text | SqlType::Float8 | SqlType::Timestamptz | SqlType::Interval)
        || matches!(ty, SqlType::TextBacked(TextBacked::Varbit(_) | TextBacked::Inet))
}

/// Whether `from` becomes `to` without a word.
pub(crate) fn is_implicit(from: SqlType, to: SqlType) -> bool {
    from == SqlType::Unknown
        || from.base() == to.base()
        || functions::cast_context(from.base(), to.base()) == Some(CastContext::Implicit)
}

/// The number type that holds every value of an integer type and computes in 128 bits.
fn bounded_decimal(from: SqlType) -> Option<SqlType> {
    let precision = match from {
        SqlType::Int2 => 5,
        SqlType::Int4 => 10,
        SqlType::Int8 => 19,
        _ => return None,
    };
    Some(SqlType::Decimal { precision, scale: 0 })
}

impl Binder<'_> {
    /// An argument of a function: the base type counts, a modifier may stay.
    pub(crate) fn coerce_argument(&mut self, expr: Expr, target: SqlType, at: u32) -> Result<Expr> {
        let from = expr.ty();
        if target == SqlType::Unknown {
            // The function takes what it gets; a bare literal is text.
            self.record_cast(at, || from, SqlType::Unknown);
            return if from == SqlType::Unknown {
                self.coerce(expr, SqlType::Text, CastContext::Implicit, at)
            } else {
                Ok(expr)
            };
        }
        if from != SqlType::Unknown && from.base() == target {
            self.record_cast(at, || from, target);
            return Ok(without_relabelling(expr));
        }
        let target = match target {
            SqlType::Numeric => bounded_decimal(from).unwrap_or(target),
            _ => target,
        };
        self.coerce(expr, target, CastContext::Implicit, at)
    }

    /// The expression as exactly the target type, by a cast that `context` allows. Errors: 42846, and what the text of
    /// a literal gives.
    pub(crate) fn coerce(
        &mut self,
        mut expr: Expr,
        target: SqlType,
        context: CastContext,
        at: u32,
    ) -> Result<Expr> {
        let parameter = self.shared.parameters.untyped(&expr);
        if context != CastContext::Explicit {
            self.record_cast(at, || expr.ty(), target);
            expr = self.with_users_cast(expr, target, context, at)?;
        }
        let coerced = self.convert(expr, target, context, at)?;
        if let Some(index) = parameter {
            self.record_asked(index, target);
        }
        Ok(coerced)
    }

    fn convert(&mut self, expr: Expr, target: SqlType, context: CastContext, at: u32) -> Result<Expr> {
        let from = expr.ty();
        if from == target {
            return Ok(expr);
        }
        if let Some(converted) = self.convert_text_object(&expr, target, at)? {
            return self.convert(converted, target, context, at);
        }
        let is_number = |ty: SqlType| ty.is_numeric() || ty == SqlType::Bool;
        if from == SqlType::QuotedChar && is_number(target)
            || target == SqlType::QuotedChar && is_number(from)
        {
            // There it is the character's number.
            return Err(Error::unsupported("\"char\" to and from numbers").at(at));
        }
        if let SqlType::Reg(kind) = target {
            return self.coerce_reg(expr, kind, at);
        }
        if let SqlType::Reg(kind) = from {
            let plain = self.plain_reg(expr, kind, target)?;
            return self.coerce(plain, target, context, at);
        }
        if let Some(kind) =
            target.named_objects().filter(|_| !matches!(expr, Expr::Literal { value: Datum::Null, .. }))
        {
            return self.coerce_reg_array(expr, kind, context, at);
        }
        if let Some(kind) = from.named_objects() {
            let plain = self.plain_reg_array(expr, kind, target)?;
            return self.coerce(plain, target, context, at);
        }
        if matches!(from.element().unwrap_or(from), SqlType::Record(_))
            && target.base() == SqlType::Text
            && let Some(row) = self.with_names(&expr)?
        {
            return self.convert(row, target, context, at);
        }
        if let SqlType::Record(id @ 1..) = target {
            return self.coerce_row(expr, id, context, at);
        }
        if let SqlType::Enum(id) = target
            && !matches!(&expr, Expr::Literal { value: Datum::Null, .. })
        {
            return self.coerce_enum(expr, id, context, at);
        }
        if let Some(element @ (SqlType::Enum(_) | SqlType::Record(1..))) = target.element()
            && !matches!(&expr, Expr::Literal { value: Datum::Null, .. })
            && (from == SqlType::Unknown
                || from.element().unwrap_or(from).base() == SqlType::Text && context == CastContext::Explicit)
        {
            return self.coerce_texts(expr, element, at);
        }
        if let SqlType::Typmod(typmod) = target {
            let plain = match (&expr, typmod.interval_fields().filter(|_| !typmod.is_array())) {
                // The fields say what a bare number counts.
                (
                    Expr::Literal { value: Datum::Text(written), ty: SqlType::Unknown },
                    Some((first, last)),
                ) => {
                    let fields = IntervalFields { first, last, precision: None };
                    let spelled = within_fields(written, fields).map_err(|error| error.at(at))?;
                    let value = text::parse(&spelled, SqlType::Interval)?;
                    self.record(at, |recorder| recorder.fix(at, written, &value, SqlType::Interval));
                    Expr::Literal { value, ty: SqlType::Interval }
                }
                _ => self.coerce(expr, typmod.layout(), context, at)?,
            };
            let explicit = context == CastContext::Explicit;
            return self.fold(Expr::Cast { input: Box::new(plain), ty: target, explicit, position: at });
        }
        self.convert_plain(expr, target, context, at)
    }

    /// The target needs neither the catalog nor a modifier of its own kind.
    fn convert_plain(&mut self, expr: Expr, target: SqlType, context: CastContext, at: u32) -> Result<Expr> {
        let from = expr.ty();
        match expr {
            Expr::Literal { value: Datum::Null, .. } => Ok(Expr::Literal { value: Datum::Null, ty: target }),
            Expr::Literal { value: Datum::Text(value), ty: SqlType::Unknown } => {
                let base = if target.is_vector() { target } else { target.base() };
                // What the clock decides is decided when the statement runs.
                let is_datetime =
                    matches!(base, SqlType::Date | SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz);
                if is_datetime && text::depends_on_clock(&value) && !self.fixes_clock(&value, at) {
                    let input = Box::new(Expr::Literal { value: Datum::Text(value), ty: SqlType::Text });
                    return Ok(Expr::Cast { input, ty: target, explicit: true, position: at });
                }
                let value = if base == SqlType::Text {
                    Datum::Text(value)
                } else {
                    self.literal(&value, base, at).map_err(|error| error.at(at))?
                };
                self.coerce(Expr::Literal { value, ty: base }, target, context, at)
            }
            Expr::Param { index, ty: SqlType::Unknown } => {
                let known = self.shared.parameters.types[index];
                let ty = if known == SqlType::Unknown { target.base() } else { known };
                self.shared.parameters.types[index] = ty;
                self.coerce(Expr::Param { index, ty }, target, context, at)
            }
            expr => {
                let needed = functions::cast_context(from, target)
                    .ok_or_else(|| cannot(self.catalog, from, target, at))?;
                if needed > context {
                    return Err(cannot(self.catalog, from, target, at));
                }
                let explicit = context == CastContext::Explicit;
                self.fold(Expr::Cast { input: Box::new(expr), ty: target, explicit, position: at })
            }
        }
    }

    /// Whether a literal such as `'now'` is read at once: in a definition it means the time of the definition.
    fn fixes_clock(&self, written: &str, at: u32) -> bool {
        let has_time = self.reading.defines && self.literal_format().now.is_some();
        if !has_time {
            let constant = || Constant { written: written.to_owned(), fixed: None, needs_settings: false };
            self.record(at, |recorder| drop(recorder.constants.insert(at, constant())));
        }
        has_time
    }

    /// A value for a column: INSERT, UPDATE, DEFAULT. Errors: 42804.
    pub(crate) fn coerce_assignment(
        &mut self,
        expr: Expr,
        column: &str,
        target: SqlType,
        at: u32,
    ) -> Result<Expr> {
        let from = expr.ty();
        let allowed = from == SqlType::Unknown
            || from.base() == target.base()
            || self.shared.parameters.is_read_as(&expr, target)
            || functions::cast_context(from.base(), target.base())
                .is_some_and(|it| it <= CastContext::Assignment)
            || user_casts::find(self.catalog, from, target, CastContext::Assignment).is_some();
        if !allowed {
            let message = format!(
                "column \"{column}\" is of type {} but expression is of type {}",
                type_name(self.catalog, target),
                type_name(self.catalog, from)
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message)
                .caused_by(Cause::AssignmentMismatch)
                .with_hint("You will need to rewrite or cast the expression.")
                .at(at));
        }
        self.shared.parameters.record_assigned(&expr);
        self.coerce(expr, target, CastContext::Assignment, at)
    }

    /// A condition. Errors: 42804.
    pub(crate) fn coerce_bool(&mut self, expr: Expr, clause: &str, at: u32) -> Result<Expr> {
        let expr = self.with_users_cast(expr, SqlType::Bool, CastContext::Assignment, at)?;
        let from = expr.ty();
        if !matches!(from, SqlType::Bool | SqlType::Unknown) {
            let message = format!(
                "argument of {clause} must be type boolean, not type {}",
                type_name(self.catalog, from)
            );
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(at));
        }
        self.coerce(expr, SqlType::Bool, CastContext::Implicit, at)
    }

    /// What is still of unknown type becomes text.
    pub(crate) fn known(&mut self, expr: Expr, at: u32) -> Result<Expr> {
        if expr.ty() == SqlType::Unknown {
            self.coerce(expr, SqlType::Text, CastContext::Implicit, at)
        } else {
            Ok(expr)
        }
    }
}

/// A `varchar` that is cast to `text` as it is without the cast. Dumps write such casts and queries do not, and an index on an
/// expression must serve both.
pub(crate) fn without_relabelling(expr: Expr) -> Expr {
    match expr {
        Expr::Cast { input, ty: SqlType::Text, .. } if matches!(input.ty(), SqlType::Varchar(_)) => *input,
        other => other,
    }
}

/// What errors call a type: PostgreSQL's name without the modifier, a user's type by its own.
pub(crate) fn type_name(catalog: &Catalog, ty: SqlType) -> String {
    match ty.element().unwrap_or(ty) {
        own if catalog.type_id(own).is_some() => catalog.shown_type(ValueType::Plain(ty)),
        _ => ty.base_name().to_owned(),
    }
}

fn cannot(catalog: &Catalog, from: SqlType, to: SqlType, at: u32) -> Error {
    let message = format!("cannot cast type {} to {}", type_name(catalog, from), type_name(catalog, to));
    Error::new(SqlState::CANNOT_COERCE, message).at(at)
}

/// `common_type` of these values.
pub(crate) fn common_type_of(catalog: &Catalog, what: &str, values: &[Located]) -> Result<SqlType> {
    // A NULL fits any precision: numbers of 128 bits stay so beside it.
    let is_exact = values.iter().any(|it| matches!(it.0.ty(), SqlType::Decimal { .. }));
    let is_null = |expr: &Expr| matches!(expr, Expr::Literal { value: Datum::Null, .. });
    let own = values.iter().filter(|it| !(is_exact && is_null(&it.0)));
    let types: Vec<(SqlType, u32)> = own.map(|(value, at)| (value.ty(), *at)).collect();
    common_type(catalog, what, &types)
}

/// The type that branches of CASE, UNION and the like agree on (documentation, 10.5). A literal takes the type of what stands
/// beside it, not its length. Errors: 42804, 42846.
pub(crate) fn common_type(catalog: &Catalog, what: &str, types: &[(SqlType, u32)]) -> Result<SqlType> {
    let mut known = types.iter().filter(|(ty, _)| *ty != SqlType::Unknown);
    let Some(&(first, _)) = known.next() else { return Ok(SqlType::Text) };
    let has_literals = types.iter().any(|it| it.0 == SqlType::Unknown);
    let mut common = if has_literals && !first.is_vector() { first.base_of_value() } else { first };
    for &(ty, at) in known {
        if ty == common {
            continue;
        }
        if [ty, common].iter().all(|it| matches!(*it, SqlType::Array(Element::OID | Element::OID_VECTOR))) {
            common = SqlType::Array(Element::OID);
            continue;
        }
        // The rows of a child convert to the type of its parent.
        if let (SqlType::Record(own), SqlType::Record(other)) = (ty, common) {
            if catalog.inherits_from(other, own) {
                common = ty;
            }
            if common == ty || catalog.inherits_from(own, other) {
                continue;
            }
        }
        if ty.base_of_value() == common.base_of_value() {
            common = common.base_of_value();
            continue;
        }
        if ty.base() == common.base() || [ty, common].iter().all(|it| category(*it) == Category::String) {
            // Of texts the first one's type stays, but a `name` beside a `varchar` and whatever stands beside a "char".
            common = match (common.base_of_value(), ty.base_of_value()) {
                (SqlType::Varchar(_) | SqlType::Char(_), SqlType::Name) => SqlType::Name,
                (SqlType::QuotedChar | SqlType::TextBacked(TextBacked::Citext), other) => other,
                (own, _) if category(common) == Category::String => own,
                _ => common.base(),
            };
            continue;
        }
        if category(ty) != category(common) {
            let (common, ty) = (type_name(catalog, common), type_name(catalog, ty));
            let message = format!("{what} types {common} and {ty} cannot be matched");
            return Err(Error::new(SqlState::DATATYPE_MISMATCH, message).at(at));
        }
        common = if !is_preferred(common.base()) && is_implicit(common, ty) && !is_implicit(ty, common) {
            ty.base()
        } else if is_implicit(ty, common) {
            common.base()
        } else {
            let (common, ty) = (type_name(catalog, common), type_name(catalog, ty));
            let message = format!("{what} could not convert type {ty} to {common}");
            return Err(Error::new(SqlState::CANNOT_COERCE, message).at(at));
        };
    }
    Ok(common)
}
