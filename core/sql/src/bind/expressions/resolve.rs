//! Which function or operator a call means (PostgreSQL documentation, 10.2 and 10.3).

use crate::bind::binder::Binder;
use crate::bind::expressions::coerce::{Category, category, is_implicit, is_preferred, type_name};
use crate::bind::expressions::plain_calls::cast_function;
use orrery_base::{Error, Result, SqlState};
use orrery_expr::Expr;
use orrery_expr::functions::extensions::citext::CITEXT;
use orrery_expr::functions::text_search::{QUERY, VECTOR};
use orrery_expr::functions::{self, Aggregate, CastContext, ResultType, Scalar};
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// What the rules look at in a scalar or an aggregate.
pub(crate) trait Signature {
    fn args(&self) -> &[SqlType];
    fn variadic(&self) -> bool;
}

impl Signature for Scalar {
    fn args(&self) -> &[SqlType] {
        self.args
    }
    fn variadic(&self) -> bool {
        self.variadic
    }
}

impl Signature for Aggregate {
    fn args(&self) -> &[SqlType] {
        self.args
    }
    fn variadic(&self) -> bool {
        false
    }
}

/// The type an argument place takes; a variadic function repeats its last.
pub(crate) fn place(signature: &dyn Signature, index: usize) -> SqlType {
    let args = signature.args();
    args.get(index).or(args.last()).copied().unwrap_or(SqlType::Unknown)
}

pub(crate) fn takes_count(signature: &dyn Signature, count: usize) -> bool {
    let args = signature.args().len();
    args == count || signature.variadic() && count >= args
}

pub(crate) enum Choice<'c, T> {
    One(&'c T),
    None,
    Ambiguous,
}

/// The rules of 10.3, over types without modifiers.
pub(crate) fn choose<'c, T: Signature>(all: &[&'c T], types: &[SqlType], is_operator: bool) -> Choice<'c, T> {
    // Functions of any array were looked at before.
    let plain: Vec<&'c T> = all
        .iter()
        .copied()
        .filter(|it| !it.args().iter().any(|ty| crate::bind::expressions::array::is_any(*ty)))
        .collect();
    let all = plain.as_slice();
    let exact = |candidate: &&&'c T, types: &[SqlType]| {
        takes_count(**candidate, types.len())
            && types.iter().enumerate().all(|(index, ty)| {
                let place = place(**candidate, index);
                place == *ty || place == SqlType::Unknown
            })
    };
    if let Some(found) = all.iter().find(|candidate| exact(candidate, types)) {
        return Choice::One(found);
    }
    // Operators: an unknown beside a known type is first taken for the same type.
    if is_operator && let [a, b] = types {
        let assumed = match (*a, *b) {
            (SqlType::Unknown, known) | (known, SqlType::Unknown) if known != SqlType::Unknown => {
                Some([known; 2])
            }
            _ => None,
        };
        if let Some(found) = assumed.and_then(|types| all.iter().find(|candidate| exact(candidate, &types))) {
            return Choice::One(found);
        }
    }
    best_fit(all, types)
}

/// The rules for a call that no function takes exactly.
pub(crate) fn best_fit<'c, T: Signature>(all: &[&'c T], types: &[SqlType]) -> Choice<'c, T> {
    let mut left: Vec<&'c T> = all.to_vec();
    left.retain(|candidate| {
        takes_count(*candidate, types.len())
            && types.iter().enumerate().all(|(index, ty)| {
                let place = place(*candidate, index);
                place == SqlType::Unknown || is_implicit(*ty, place)
            })
    });
    narrow(left, types)
}

pub(super) fn narrow<'c, T: Signature>(mut left: Vec<&'c T>, types: &[SqlType]) -> Choice<'c, T> {
    if let Some(done) = settled(&left) {
        return done;
    }
    keep_best(&mut left, |candidate| {
        types.iter().enumerate().filter(|(index, ty)| place(candidate, *index) == **ty).count()
    });
    if let Some(done) = settled(&left) {
        return done;
    }
    keep_best(&mut left, |candidate| {
        types
            .iter()
            .enumerate()
            .filter(|(index, ty)| {
                let place = place(candidate, *index);
                place == **ty
                    || is_preferred(place) && (**ty == SqlType::Unknown || category(place) == category(**ty))
            })
            .count()
    });
    if let Some(done) = settled(&left) {
        return done;
    }
    if !types.contains(&SqlType::Unknown) {
        return Choice::Ambiguous;
    }
    by_category(&mut left, types);
    if let Some(done) = settled(&left) {
        return done;
    }
    // All known arguments of one type: the unknown ones are taken for it.
    let mut known = types.iter().filter(|ty| **ty != SqlType::Unknown);
    if let Some(first) = known.next()
        && known.all(|ty| ty == first)
    {
        left.retain(|candidate| (0..types.len()).all(|index| is_implicit(*first, place(*candidate, index))));
        if let Some(done) = settled(&left) {
            return done;
        }
    }
    Choice::Ambiguous
}

fn settled<'c, T>(left: &[&'c T]) -> Option<Choice<'c, T>> {
    match left {
        [] => Some(Choice::None),
        [one] => Some(Choice::One(one)),
        _ => None,
    }
}

fn keep_best<'c, T>(left: &mut Vec<&'c T>, score: impl Fn(&'c T) -> usize) {
    let best = left.iter().map(|candidate| score(candidate)).max().unwrap_or(0);
    left.retain(|candidate| score(candidate) == best);
}

/// For each unknown argument: strings if any candidate takes one, otherwise the one category all agree on; then the
/// preferred type of it.
fn by_category<T: Signature>(left: &mut Vec<&T>, types: &[SqlType]) {
    for (index, _) in types.iter().enumerate().filter(|(_, ty)| **ty == SqlType::Unknown) {
        let categories: Vec<Category> = left.iter().map(|it| category(place(*it, index))).collect();
        let chosen = if categories.contains(&Category::String) {
            Category::String
        } else if categories.iter().all(|it| *it == categories[0]) {
            categories[0]
        } else {
            return;
        };
        left.retain(|it| category(place(*it, index)) == chosen);
        if left.iter().any(|it| is_preferred(place(*it, index))) {
            left.retain(|it| is_preferred(place(*it, index)));
        }
    }
}

fn result_type(result: ResultType, args: &[Expr]) -> SqlType {
    match result {
        ResultType::Fixed(ty) => ty,
        ResultType::From(f) => f(&args.iter().map(Expr::ty).collect::<Vec<_>>()),
    }
}

fn type_list(types: &[SqlType]) -> String {
    types.iter().map(SqlType::base_name).collect::<Vec<_>>().join(", ")
}

impl Binder<'_> {
    /// A function by its name, or an operator by that of its function.
    pub(crate) fn named_function(
        &mut self,
        name: &str,
        args: Vec<(Expr, u32)>,
        types: &[SqlType],
        at: u32,
    ) -> Result<Expr> {
        if functions::scalars(name).is_empty()
            && let Some(call) = self.named_operator(name, &args, at)?
        {
            return Ok(call);
        }
        if let (Some((ty, op)), 2) = (operator_function(name), args.len()) {
            let coerced = args.into_iter().map(|(arg, at)| {
                let coerced = self.coerce(arg, ty, CastContext::Implicit, at);
                Ok((coerced.map_err(|_| no_function(name, types, at))?, at))
            });
            let coerced = coerced.collect::<Result<Vec<_>>>()?;
            return self.operator(op, coerced, at);
        }
        match self.function(name, args, at)? {
            Some(call) => Ok(call),
            None => Err(no_function(name, types, at)),
        }
    }

    /// An operator: one argument is a prefix operator, two an infix one. Errors: 42883, 42725.
    pub(crate) fn built_in_operator(&mut self, op: &str, args: Vec<(Expr, u32)>, at: u32) -> Result<Expr> {
        let args =
            args.into_iter().map(|(arg, at)| Ok((self.settled(arg, at)?, at))).collect::<Result<Vec<_>>>()?;
        let args = if is_comparison(op) { self.beside_oid(args)? } else { args };
        let args = self.beside_names(op, args)?;
        // Rows have the same image if they have the same text: 1.0 differs from 1.00, and fields need no equality.
        if matches!(op, "*=" | "*<>") && args.iter().all(|it| matches!(it.0.ty(), SqlType::Record(_))) {
            let texts = args
                .into_iter()
                .map(|(row, at)| Ok((self.coerce(row, SqlType::Text, CastContext::Explicit, at)?, at)))
                .collect::<Result<_>>()?;
            return self.operator(&op[1..], texts, at);
        }
        if let Some(call) = self.enum_operator(op, &args, at)? {
            return Ok(call);
        }
        if let Some(call) = self.own_type_call(op, &args, at)? {
            return Ok(call);
        }
        let is_text = |(arg, _): &(Expr, u32)| matches!(arg.ty().base(), SqlType::Text | SqlType::Unknown);
        if let Some(plain) = pattern_operator(op).filter(|_| args.iter().all(is_text)) {
            let args = args.into_iter().map(|it| self.in_byte_order(it)).collect::<Result<_>>()?;
            return self.operator(plain, args, at);
        }
        if let Some((function, args)) = self.polymorphic(functions::scalars(op), &args)? {
            return self.call_as_is(function, args, at);
        }
        let args = if op == "||" { self.concatenated(args)? } else { args };
        let mut types: Vec<SqlType> = args.iter().map(|(expr, _)| expr.ty().base()).collect();
        widen_real(&mut types);
        as_char(&args, &mut types);
        let choice =
            self.choose_with_casts(&self.overloads(op), args.iter().map(|(arg, _)| arg.ty()), &types, true);
        match choice {
            Choice::One(function) => {
                self.shared.parameters.record_beside(function, &args);
                self.call(function, args, at)
            }
            Choice::None | Choice::Ambiguous if types == [SqlType::Unknown; 2] && is_comparison(op) => {
                // Two literals compare as text.
                let function =
                    functions::scalars(op).iter().find(|it| it.args == [SqlType::Text, SqlType::Text]);
                let function = function.ok_or_else(|| Error::internal("text has no comparison"))?;
                self.call(function, args, at)
            }
            choice => {
                if self.operator_overload(op, &self.names().users_operators(op), &args, false, at)?.is_some()
                {
                    return Err(
                        Error::unsupported(format!("a user's operator {op} in this construct")).at(at)
                    );
                }
                let takes_as_many = |it: &&Scalar| it.args.len() == types.len();
                if functions::unbuilt::is_known(op) && !functions::scalars(op).iter().any(takes_as_many) {
                    return Err(Error::unsupported(format!("operator {op}")).at(at));
                }
                let what = match types.as_slice() {
                    [one] => format!("{op} {}", type_name(self.catalog, *one)),
                    [a, b] => format!("{} {op} {}", type_name(self.catalog, *a), type_name(self.catalog, *b)),
                    _ => op.to_owned(),
                };
                Err(match choice {
                    Choice::Ambiguous => {
                        Error::new(SqlState::AMBIGUOUS_FUNCTION, format!("operator is not unique: {what}"))
                    }
                    _ => Error::new(SqlState::UNDEFINED_FUNCTION, format!("operator does not exist: {what}")),
                }
                .with_hint("You might need to add explicit type casts.")
                .at(at))
            }
        }
    }

    /// A literal that is compared with a `name` is one, too: cut to 63 bytes; one beside `ctid` is a row's place.
    fn beside_names(&mut self, op: &str, mut args: Vec<(Expr, u32)>) -> Result<Vec<(Expr, u32)>> {
        if let ([left, right], false) = (args.as_mut_slice(), self.shared.keys.ctids.is_empty()) {
            right.0 = self.beside_ctid(&left.0, right.clone())?;
            left.0 = self.beside_ctid(&right.0, left.clone())?;
        }
        // A name has 63 bytes at most, and so has what takes its type.
        let may_be_longer = |arg: &Expr| match arg {
            Expr::Literal { value: Datum::Text(text), ty: SqlType::Unknown } => text.len() > 63,
            _ => matches!(arg, Expr::Param { ty: SqlType::Unknown, .. }),
        };
        if matches!(op, "=" | "<>" | "<" | "<=" | ">" | ">=")
            && args.iter().any(|it| it.0.ty() == SqlType::Name)
        {
            for (arg, at) in args.iter_mut().filter(|it| may_be_longer(&it.0)) {
                *arg = self.coerce(arg.clone(), SqlType::Name, CastContext::Implicit, *at)?;
            }
        }
        Ok(args)
    }

    /// The operands of `||`: beside a text, anything else becomes text (PostgreSQL's `text || anynonarray`).
    fn concatenated(&mut self, mut args: Vec<(Expr, u32)>) -> Result<Vec<(Expr, u32)>> {
        let types: Vec<SqlType> = args
            .iter()
            .map(|(expr, _)| if expr.ty() == CITEXT { SqlType::Text } else { expr.ty().base() })
            .collect();
        let other = match types.as_slice() {
            [SqlType::Text | SqlType::Unknown, SqlType::Text | SqlType::Unknown] => return Ok(args),
            [SqlType::Unknown, SqlType::Bytea | SqlType::Jsonb | VECTOR | QUERY]
            | [SqlType::Bytea | SqlType::Jsonb | VECTOR | QUERY, SqlType::Unknown] => {
                return Ok(args);
            }
            [SqlType::Char(_), SqlType::Text | SqlType::Unknown | SqlType::Char(_)] => return Ok(args),
            [SqlType::Text | SqlType::Unknown | SqlType::Char(_), _] => 1,
            [_, SqlType::Text | SqlType::Unknown | SqlType::Char(_)] => 0,
            _ => return Ok(args),
        };
        let (expr, at) = args.remove(other);
        let text = self.coerce(expr, SqlType::Text, CastContext::Explicit, at)?;
        args.insert(other, (text, at));
        Ok(args)
    }

    /// A function by name. `None`: no function has this name. Errors: 42883, 42725.
    pub(crate) fn function(&mut self, name: &str, args: Vec<(Expr, u32)>, at: u32) -> Result<Option<Expr>> {
        let all = &*self.overloads(name);
        if all.is_empty() {
            return Ok(None);
        }
        let args = self.json_arguments(name, args)?;
        let args = self.printed_arguments(name, args)?;
        if let Some((function, args)) = self.polymorphic(all, &args)? {
            return self.call_as_is(function, args, at).map(Some);
        }
        let types: Vec<SqlType> = args.iter().map(|(expr, _)| expr.ty().base()).collect();
        let choice = self.choose_with_casts(all, args.iter().map(|(arg, _)| arg.ty()), &types, false);
        match choice {
            Choice::One(function) => self.call(function, args, at).map(Some),
            Choice::None => Err(no_function(name, &types, at)),
            Choice::Ambiguous => Err(ambiguous(name, &types, at)),
        }
    }

    /// Which of these functions a call means, its arguments cast, and the type of its result. Errors: 42883, 42725.
    pub(crate) fn resolved(
        &mut self,
        name: &str,
        all: &[&'static Scalar],
        args: Vec<(Expr, u32)>,
        at: u32,
    ) -> Result<(&'static Scalar, Vec<Expr>, SqlType)> {
        let (function, cast) = match self.polymorphic(all, &args)? {
            Some((function, args)) => (function, args.into_iter().map(|it| it.0).collect()),
            None => {
                let types: Vec<SqlType> = args.iter().map(|(expr, _)| expr.ty().base()).collect();
                let function = match choose(all, &types, false) {
                    Choice::One(function) => function,
                    Choice::None => return Err(no_function(name, &types, at)),
                    Choice::Ambiguous => return Err(ambiguous(name, &types, at)),
                };
                let mut cast = Vec::with_capacity(args.len());
                for (index, (arg, at)) in args.into_iter().enumerate() {
                    cast.push(self.coerce_argument(arg, place(function, index), at)?);
                }
                (function, cast)
            }
        };
        let ty = result_type(function.result, &cast);
        Ok((function, cast, ty))
    }

    /// A call of arguments that were cast already, folded.
    fn call_as_is(&mut self, function: &'static Scalar, args: Vec<(Expr, u32)>, at: u32) -> Result<Expr> {
        let args: Vec<Expr> = args.into_iter().map(|it| it.0).collect();
        let ty = result_type(function.result, &args);
        self.fold(self.collated_call(function, args, ty, at)?)
    }

    /// Casts the arguments and folds.
    pub(crate) fn call(
        &mut self,
        function: &'static Scalar,
        args: Vec<(Expr, u32)>,
        at: u32,
    ) -> Result<Expr> {
        let mut cast = Vec::with_capacity(args.len());
        for (index, (arg, at)) in args.into_iter().enumerate() {
            cast.push(self.coerce_argument(arg, place(function, index), at)?);
        }
        let ty = if function.is_void() { self.void_type() } else { result_type(function.result, &cast) };
        self.configure_text_search(function, &mut cast)?;
        self.fold(self.collated_call(function, cast, ty, at)?)
    }

    /// An aggregate by name, its arguments cast, and its result type. Errors: 42883, 42725.
    pub(crate) fn aggregate(
        &mut self,
        name: &str,
        args: Vec<(Expr, u32)>,
        at: u32,
    ) -> Result<(&'static Aggregate, Vec<Expr>, SqlType)> {
        if let Some(function) = super::time_series::aggregate(name) {
            let args = self.bookend_arguments(args)?;
            let ty = result_type(function.result, &args);
            return Ok((function, args, ty));
        }
        if let [(row, _)] = &args[..]
            && let Some(function) = self.extreme_of_rows(name, row)?
        {
            return Ok((function, vec![row.clone(), self.ranked(row.clone())?], row.ty()));
        }
        let (name, args) = self.as_json(name, args)?;
        let types: Vec<SqlType> = args.iter().map(|(expr, _)| expr.ty().base()).collect();
        let of_arrays = functions::aggregates(name).iter().find(|it| it.args == [SqlType::ANY_ARRAY]);
        if let (Some(function), [SqlType::Array(_)]) = (of_arrays, types.as_slice()) {
            let args: Vec<Expr> = args.into_iter().map(|it| it.0).collect();
            let ty = result_type(function.result, &args);
            return Ok((function, args, ty));
        }
        let function = match choose(functions::aggregates(name), &types, false) {
            Choice::One(function) => function,
            Choice::None
                if types
                    .first()
                    .is_some_and(|ty| functions::unbuilt::is_known_aggregate(name, ty.base_name())) =>
            {
                return Err(
                    Error::function_not_built(format!("aggregate {name}({})", type_list(&types))).at(at)
                );
            }
            Choice::None => return Err(no_function(name, &types, at)),
            Choice::Ambiguous => return Err(ambiguous(name, &types, at)),
        };
        let mut cast = Vec::with_capacity(args.len());
        for (index, (arg, at)) in args.into_iter().enumerate() {
            cast.push(self.coerce_argument(arg, place(function, index), at)?);
        }
        let ty = result_type(function.result, &cast);
        Ok((function, cast, ty))
    }

    /// A call of [`NAMED_OPERATORS`]; `None`: it is none.
    fn named_operator(&mut self, name: &str, args: &[(Expr, u32)], at: u32) -> Result<Option<Expr>> {
        let found = NAMED_OPERATORS.iter().find(|it| it.0 == name);
        let (Some((_, op, types)), [_, _]) = (found, args) else { return Ok(None) };
        let mut sides = Vec::with_capacity(2);
        for ((arg, at), ty) in args.iter().cloned().zip(types) {
            let arg =
                if *ty == SqlType::Unknown { arg } else { self.coerce(arg, *ty, CastContext::Implicit, at)? };
            sides.push((arg, at));
        }
        self.operator(op, sides, at).map(Some)
    }
}

/// PostgreSQL has operators of `real` beside `double precision`, but none of `real` beside other numbers: those resolve to
/// the former.
pub(crate) fn widen_real(types: &mut [SqlType]) {
    let [a, b] = types else { return };
    match (*a, *b) {
        (SqlType::Float4, other) if other != SqlType::Float4 && other.is_numeric() => *a = SqlType::Float8,
        (other, SqlType::Float4) if other != SqlType::Float4 && other.is_numeric() => *b = SqlType::Float8,
        _ => {}
    }
}

/// `varchar` is `text` here, but beside `char` PostgreSQL takes it for one, as it has operators of `char` and of `text` only.
fn as_char(args: &[(Expr, u32)], types: &mut [SqlType]) {
    let ([(a, _), (b, _)], [ty_a, ty_b]) = (args, types) else { return };
    match (a.ty(), b.ty()) {
        (SqlType::Char(_), SqlType::Varchar(_)) => *ty_b = SqlType::Char(None),
        (SqlType::Varchar(_), SqlType::Char(_)) => *ty_a = SqlType::Char(None),
        _ => {}
    }
}

fn is_comparison(op: &str) -> bool {
    matches!(op, "=" | "<>" | "<" | "<=" | ">" | ">=" | "~~" | "!~~" | "~~*" | "!~~*" | "||")
}

/// `int4eq` and the like: the comparison of two values of a type, under the name that PostgreSQL has for its function.
fn operator_function(name: &str) -> Option<(SqlType, &'static str)> {
    let (of, op) = [("eq", "="), ("ne", "<>"), ("lt", "<"), ("le", "<="), ("gt", ">"), ("ge", ">=")]
        .into_iter()
        .find_map(|(suffix, op)| Some((name.strip_suffix(suffix)?, op)))?;
    let ty = cast_function(of.trim_end_matches('_'))?;
    let is_late = matches!(ty, SqlType::Date | SqlType::Timestamp | SqlType::Timestamptz | SqlType::Interval)
        || matches!(ty, SqlType::Numeric | SqlType::Uuid | SqlType::Jsonb | SqlType::Time)
        || ty == SqlType::Text && !matches!(op, "=" | "<>");
    (of.ends_with('_') == is_late && ty != SqlType::Json).then_some((ty, op))
}

/// Operators under the names that PostgreSQL has for their functions, with the types of their sides.
const NAMED_OPERATORS: &[(&str, &str, [SqlType; 2])] = {
    use SqlType::{Bool, Date, Float4, Float8, Int2, Int4, Int8, Jsonb, Numeric, Text, Unknown};
    &[
        ("int2pl", "+", [Int2, Int2]),
        ("int2mi", "-", [Int2, Int2]),
        ("int2mul", "*", [Int2, Int2]),
        ("int2div", "/", [Int2, Int2]),
        ("int4pl", "+", [Int4, Int4]),
        ("int4mi", "-", [Int4, Int4]),
        ("int4mul", "*", [Int4, Int4]),
        ("int4div", "/", [Int4, Int4]),
        ("int8pl", "+", [Int8, Int8]),
        ("int8mi", "-", [Int8, Int8]),
        ("int8mul", "*", [Int8, Int8]),
        ("int8div", "/", [Int8, Int8]),
        ("float4pl", "+", [Float4, Float4]),
        ("float4mi", "-", [Float4, Float4]),
        ("float4mul", "*", [Float4, Float4]),
        ("float4div", "/", [Float4, Float4]),
        ("float8pl", "+", [Float8, Float8]),
        ("float8mi", "-", [Float8, Float8]),
        ("float8mul", "*", [Float8, Float8]),
        ("float8div", "/", [Float8, Float8]),
        ("numeric_add", "+", [Numeric, Numeric]),
        ("numeric_sub", "-", [Numeric, Numeric]),
        ("numeric_mul", "*", [Numeric, Numeric]),
        ("numeric_div", "/", [Numeric, Numeric]),
        ("numeric_mod", "%", [Numeric, Numeric]),
        ("date_mi", "-", [Date, Date]),
        ("date_pli", "+", [Date, Int4]),
        ("date_mii", "-", [Date, Int4]),
        ("textcat", "||", [Text, Text]),
        ("textlike", "~~", [Text, Text]),
        ("textnlike", "!~~", [Text, Text]),
        ("textregexeq", "~", [Text, Text]),
        ("jsonb_exists", "?", [Jsonb, Text]),
        ("jsonb_exists_any", "?|", [Jsonb, TEXTS]),
        ("jsonb_exists_all", "?&", [Jsonb, TEXTS]),
        ("jsonb_contains", "@>", [Jsonb, Jsonb]),
        ("jsonb_contained", "<@", [Jsonb, Jsonb]),
        ("jsonb_concat", "||", [Jsonb, Jsonb]),
        ("jsonb_delete", "-", [Jsonb, Unknown]),
        ("jsonb_delete_path", "#-", [Jsonb, TEXTS]),
        ("booleq", "=", [Bool, Bool]),
    ]
};

const TEXTS: SqlType = match orrery_types::Element::new(SqlType::Text) {
    Some(element) => SqlType::Array(element),
    None => SqlType::Unknown,
};

/// The comparisons of texts by their bytes: in the locale C all are.
fn pattern_operator(op: &str) -> Option<&'static str> {
    Some(match op {
        "~<~" => "<",
        "~<=~" => "<=",
        "~>~" => ">",
        "~>=~" => ">=",
        _ => return None,
    })
}

/// 42883; 0A000 for a function that PostgreSQL has.
pub(crate) fn no_function(name: &str, types: &[SqlType], at: u32) -> Error {
    if functions::unbuilt::is_specialised(name) {
        return Error::function_not_built(format!("function {name}({})", type_list(types))).at(at);
    }
    let message = format!("function {name}({}) does not exist", type_list(types));
    Error::new(SqlState::UNDEFINED_FUNCTION, message)
        .with_hint(
            "No function matches the given name and argument types. You might need to add explicit type casts.",
        )
        .at(at)
}

/// 42725
pub(crate) fn ambiguous(name: &str, types: &[SqlType], at: u32) -> Error {
    let message = format!("function {name}({}) is not unique", type_list(types));
    Error::new(SqlState::AMBIGUOUS_FUNCTION, message)
        .with_hint("Could not choose a best candidate function. You might need to add explicit type casts.")
        .at(at)
}
