//! Which function a call means where functions written in SQL have its name (PostgreSQL's documentation, 10.3).
//!
//! Built-in and users' functions compete by how well they fit. Of two that take the same types the built-in one is called, unless
//! `search_path` names `pg_catalog` after the other's schema. Functions that PostgreSQL 15 lacks do not compete: they are called only
//! where no function of a user takes the arguments.

use crate::bind::binder::{BindContext, Binder};
use crate::bind::expressions::array::is_any;
use crate::bind::expressions::plain_calls::cast_function;
use crate::bind::expressions::resolve::{
    Choice, Signature, ambiguous, best_fit, no_function, place, takes_count,
};
use crate::bind::expressions::window::is_window_function;
use crate::bind::queries::set_returning::is_series;
use crate::system::{is_written, written_functions};
use orrery_base::{Result, SqlState};
use orrery_expr::functions;
use orrery_parse::ast::{Expr, ExprKind, FunctionCall, Name};
use orrery_types::catalog::{Catalog, Function, ParameterMode, Pseudo, ValueType};
use orrery_types::text_backed::TextBacked;
use orrery_types::{SqlType, names};
use std::rc::Rc;
use std::sync::Arc;

/// A function as a call would use it.
pub(super) struct Candidate {
    pub(super) function: Arc<Function>,
    /// What each argument of the call is taken as; `Unknown`: any type.
    types: Vec<SqlType>,
    /// To which parameter it goes.
    pub(super) places: Vec<usize>,
}

impl Signature for Candidate {
    fn args(&self) -> &[SqlType] {
        &self.types
    }
    fn variadic(&self) -> bool {
        false
    }
}

impl Candidate {
    /// The declared types of the parameters that the arguments go to.
    fn declared(&self) -> Vec<ValueType> {
        let inputs = self.function.inputs();
        self.places.iter().map(|place| inputs[*place].ty).collect()
    }

    fn differs_only_in_strings_or_domains(&self, other: &Candidate) -> bool {
        self.types == other.types
            && self.declared().into_iter().zip(other.declared()).zip(&self.types).all(|((a, b), ty)| {
                a == b
                    || a.plain().is_some_and(|plain| b.plain() == Some(plain))
                    || ty.element().unwrap_or(*ty) == SqlType::Text
            })
    }

    fn takes_exactly(&self, types: &[SqlType], domains: &[Option<u32>]) -> bool {
        let mut pairs = self.declared().into_iter().zip(domains);
        self.types == types
            && pairs.all(|(declared, domain)| declared.plain().is_some() && declared.domain() == *domain)
    }

    fn is_variadic(&self) -> bool {
        self.function.inputs().last().is_some_and(|it| it.mode == ParameterMode::Variadic)
    }

    /// As it competes with built-in functions: a polymorphic parameter matches nothing exactly.
    fn rival(&self) -> Rival {
        let own = |(ty, declared): (&SqlType, ValueType)| match declared {
            ValueType::Pseudo(_) => SqlType::Unknown,
            _ => *ty,
        };
        Rival { types: self.types.iter().zip(self.declared()).map(own).collect(), is_built_in: false }
    }
}

/// Which rows a parameter of a table's type takes.
#[derive(Clone, Copy)]
enum RowFit<'c> {
    OwnType,
    /// Those of its partitions and children, too. That is tried only where nothing else fits.
    Inherited(&'c Catalog),
}

impl RowFit<'_> {
    /// The arguments are ids of row types. An anonymous row has the id 0.
    fn fits(self, given: u32, wanted: u32) -> bool {
        let is_inherited = matches!(self, RowFit::Inherited(catalog) if catalog.inherits_from(given, wanted));
        given == wanted || given == 0 || wanted == 0 || is_inherited
    }
}

/// What a built-in or a user's function takes for each argument of a call.
struct Rival {
    types: Vec<SqlType>,
    is_built_in: bool,
}

impl Signature for Rival {
    fn args(&self) -> &[SqlType] {
        &self.types
    }
    fn variadic(&self) -> bool {
        false
    }
}

/// Whether the system has, or PostgreSQL has, a function of this name.
pub(crate) fn is_built_in(name: &str) -> bool {
    !functions::scalars(name).is_empty()
        || !functions::aggregates(name).is_empty()
        || is_series(name)
        || is_window_function(name)
        || orrery_parse::is_sql_json_name(name)
        || cast_function(name).is_some()
        || functions::unbuilt::is_known(name)
        || crate::bind::system::FUNCTIONS.contains(&name)
        || crate::bind::definitions::schemas::is_session_function(name)
        || (0..=3).any(|count| functions::sequence_function(name, count).is_some())
        || !written_functions("pg_catalog", name).is_empty()
        || name.starts_with("pg_")
        || name.starts_with("has_") && name.ends_with("_privilege")
}

impl Binder<'_> {
    /// The function among `all` that a call with arguments of these types means. `None`: a built-in one. Errors: 42883, 42725.
    pub(super) fn overload(
        &self,
        call: &FunctionCall,
        all: &[Arc<Function>],
        given: &[SqlType],
        domains: &[Option<u32>],
        at: u32,
    ) -> Result<Option<Candidate>> {
        match self.overload_taking(RowFit::OwnType, call, all, given, domains, at) {
            Err(error) if error.code() == SqlState::UNDEFINED_FUNCTION => {
                self.overload_taking(RowFit::Inherited(self.catalog), call, all, given, domains, at)
            }
            found => found,
        }
    }

    fn overload_taking(
        &self,
        rows: RowFit<'_>,
        call: &FunctionCall,
        all: &[Arc<Function>],
        given: &[SqlType],
        domains: &[Option<u32>],
        at: u32,
    ) -> Result<Option<Candidate>> {
        let types: Vec<SqlType> = given.iter().map(SqlType::base).collect();
        let mut candidates: Vec<Candidate> =
            all.iter().filter_map(|it| candidate(it, given, &call.names, call.variadic, rows)).collect();
        // Only an exact match tells a domain from its base type.
        if domains.iter().any(Option::is_some)
            && let Some(exact) =
                candidates.iter().position(|candidate| candidate.takes_exactly(&types, domains))
        {
            return Ok(Some(candidates.swap_remove(exact)));
        }
        // Of those that fit alike the first is taken: declared types before polymorphic ones, base types before domains, then the closest declared types, a fixed
        // number of arguments before a variable one, and then the order of `search_path`.
        candidates.sort_by_cached_key(|it| {
            let declared = it.declared();
            let inexact = declared
                .iter()
                .zip(given)
                .filter(|(declared, given)| declared.plain() != Some(given.base_of_value()));
            let unpreferred = inexact.clone().filter(|it| it.0.plain() != Some(SqlType::Text)).count();
            (
                declared.iter().any(|it| matches!(it, ValueType::Pseudo(_))),
                declared.iter().filter_map(|ty| ty.domain()).count(),
                inexact.count(),
                unpreferred,
                it.is_variadic(),
            )
        });
        let fixed =
            Vec::from_iter(candidates.iter().filter(|it| !it.is_variadic()).map(|it| it.types.clone()));
        candidates.retain(|it| !it.is_variadic() || !fixed.contains(&it.types));
        let name =
            all.first().filter(|_| call.name.text.starts_with('\0')).map_or(&call.name.text, |it| &it.name);
        let shown = names::shown(name);
        let is_contested = !call.name.text.contains('\0') && is_built_in(name)
            || functions::is_of_extension(names::last(name));
        // `choose` cannot tell `text`, `varchar` and `name` apart, nor a domain and its base type. The order above has decided between them.
        let mut distinct: Vec<&Candidate> = Vec::new();
        for candidate in &candidates {
            if !distinct.iter().any(|it| it.differs_only_in_strings_or_domains(candidate)) {
                distinct.push(candidate);
            }
        }
        // To `choose`, a polymorphic parameter matches a literal exactly. A parameter of a string type comes first, though.
        for place in (0..types.len()).filter(|it| types[*it] == SqlType::Unknown) {
            let is_twin = |a: &Candidate, b: &Candidate| {
                b.types[place] == SqlType::Text
                    && (0..types.len()).all(|it| {
                        types[it] == SqlType::Unknown
                            || a.types[it] == b.types[it]
                            || b.types[it] == types[it]
                    })
            };
            let all = distinct.clone();
            distinct.retain(|it| {
                it.types[place] != SqlType::Unknown || !all.iter().any(|other| is_twin(it, other))
            });
        }
        let found = match self.choose_with_casts(&distinct, given.iter().copied(), &types, false) {
            Choice::One(found) => found,
            _ if is_contested && self.built_in_takes(call, given) => return Ok(None),
            Choice::None => return Err(no_function(&shown, &types, at)),
            Choice::Ambiguous => return Err(ambiguous(&shown, &types, at)),
        };
        if is_contested && self.built_in_wins(call, found, given) {
            return Ok(None);
        }
        // They differ only in parameters that have defaults.
        let is_twin = |it: &&Candidate| {
            it.function.name == found.function.name
                && it.declared() == found.declared()
                && it.is_variadic() == found.is_variadic()
        };
        if candidates.iter().filter(is_twin).count() > 1 {
            return Err(ambiguous(&shown, &types, at));
        }
        let chosen = found.function.clone();
        Ok(candidates.into_iter().find(|it| Arc::ptr_eq(&it.function, &chosen)))
    }

    /// The operator among `all` that these operands mean (10.2). `None`: a built-in one, or none. Errors: 42725.
    pub(crate) fn operator_overload(
        &self,
        op: &str,
        all: &[Arc<Function>],
        args: &[super::expr::Located],
        is_contested: bool,
        at: u32,
    ) -> Result<Option<Arc<Function>>> {
        if all.is_empty() {
            return Ok(None);
        }
        let given = Vec::from_iter(args.iter().map(|it| it.0.ty()));
        let types = Vec::from_iter(given.iter().map(SqlType::base));
        let has_built_in = || is_contested && self.has_built_in_operator(op, &given);
        let taking = |rows| {
            Vec::from_iter(all.iter().filter_map(|function| candidate(function, &given, &[], false, rows)))
        };
        let mut candidates = taking(RowFit::OwnType);
        let has_row = given.iter().any(|ty| matches!(ty, SqlType::Record(1..)));
        if candidates.is_empty() && has_row && !has_built_in() {
            candidates = taking(RowFit::Inherited(self.catalog));
        }
        // For an exact match, a literal has the type of the other operand.
        let assumed = match types[..] {
            [SqlType::Unknown, ty] | [ty, SqlType::Unknown] => vec![ty, ty],
            _ => types.clone(),
        };
        let is_exact = |it: &Rival| it.types == assumed && !assumed.contains(&SqlType::Unknown);
        let exact = candidates.iter().find(|it| is_exact(&it.rival()));
        let found = match exact.map_or_else(
            || self.choose_with_casts(&Vec::from_iter(&candidates), given.iter().copied(), &types, false),
            Choice::One,
        ) {
            Choice::One(found) => found,
            Choice::Ambiguous if !has_built_in() => {
                return Err(orrery_base::Error::new(
                    SqlState::AMBIGUOUS_FUNCTION,
                    format!("operator is not unique: {op}"),
                )
                .at(at));
            }
            _ => return Ok(None),
        };
        let (rivals, own) = (built_in_rivals(op, types.len()), found.rival());
        let names_a_row_type = found
            .function
            .parameters
            .iter()
            .zip(&given)
            .any(|(operand, ty)| matches!(ty, SqlType::Record(1..)) && operand.ty.plain() == Some(*ty));
        let wins = match () {
            () if !has_built_in() => true,
            // The built-in operators take every kind of row, so one of a single composite type fits better.
            () if names_a_row_type => true,
            () if rivals.iter().any(is_exact) => exact.is_some() && self.precedes_pg_catalog(&found.function),
            () => {
                exact.is_some()
                    || matches!(
                        best_fit(&Vec::from_iter(rivals.iter().chain([&own])), &types),
                        Choice::One(Rival { is_built_in: false, .. })
                    )
            }
        };
        Ok(wins.then(|| found.function.clone()))
    }

    fn built_in_wins(&self, call: &FunctionCall, own: &Candidate, given: &[SqlType]) -> bool {
        let (name, types) = (call.name.text.as_str(), given.iter().map(SqlType::base).collect::<Vec<_>>());
        let mut rivals = built_in_rivals(name, types.len());
        if is_written(own.function.id) {
            return !rivals.is_empty() && own.types != types;
        }
        let is_sql_json = call.json.is_some() && cast_function(name).is_none();
        // A call of a user's `uuidv7` or `area` that earlier releases took keeps its meaning.
        let was_users = functions::is_recent(name, given.len()) && !types.iter().any(is_recent_type);
        if is_sql_json || was_users || !self.built_in_takes(call, given) {
            return false;
        }
        // Users have functions of pgvector's names, mostly of `real[]`, to which vectors cast. Those lose only to a better fit.
        if functions::extensions::scalars(&call.name.own().text).iter().any(|it| it.0 == "vector") {
            return types.iter().zip(&own.types).any(|(given, own)| given.vector().is_some() && given != own);
        }
        // In PostgreSQL an extension's functions are in a user's schema, too.
        let comes_first =
            self.precedes_pg_catalog(&own.function) || functions::is_of_extension(names::last(name));
        // `varchar` counts as `text` from here on, but a `varchar` argument fits such a parameter better.
        let is_varchar = |(declared, given): (&ValueType, &SqlType)| {
            matches!((declared.plain(), given), (Some(SqlType::Varchar(_)), SqlType::Varchar(_)))
        };
        if own.types == types && own.declared().iter().zip(given).any(is_varchar) {
            return false;
        }
        let loses_to_extension = self.extension_fits_better(own, &types);
        let own = own.rival();
        if rivals.is_empty() {
            // A type's name is a cast only where no function has it.
            return loses_to_extension
                || !(comes_first || cast_function(name).is_some() && own.types == types);
        }
        if rivals.iter().any(|it| it.types == own.types) {
            return !comes_first;
        }
        // For a literal, a parameter of a declared type comes before one that takes anything.
        let is_anything = |index: usize| rivals.iter().all(|it| it.types[index] == SqlType::Unknown);
        let taken = |(index, ty): (usize, &SqlType)| match ty {
            SqlType::Unknown if is_anything(index) => own.types[index],
            ty => *ty,
        };
        let types: Vec<SqlType> = types.iter().enumerate().map(taken).collect();
        rivals.push(own);
        let all: Vec<&Rival> = rivals.iter().collect();
        match all.iter().find(|it| it.types == types && !types.contains(&SqlType::Unknown)) {
            Some(exact) => exact.is_built_in,
            None => !matches!(best_fit(&all, &types), Choice::One(Rival { is_built_in: false, .. })),
        }
    }

    /// Whether an extension in the schema of a user's function has an overload that fits these arguments better.
    fn extension_fits_better(&self, own: &Candidate, types: &[SqlType]) -> bool {
        let schema = names::schema_of(&own.function.name);
        let mut rivals = vec![own.rival()];
        for (name, function) in functions::extensions::scalars(names::last(&own.function.name)) {
            let is_beside =
                self.catalog.extensions.get(*name).is_some_and(|extension| extension.schema == schema);
            if is_beside && function.args.len() == types.len() && function.args != own.types.as_slice() {
                rivals.push(Rival { types: function.args.to_vec(), is_built_in: true });
            }
        }
        matches!(best_fit(&Vec::from_iter(&rivals), types), Choice::One(Rival { is_built_in: true, .. }))
    }

    /// Many built-in functions have no signature in a table, so the call is tried with NULLs of its arguments' types.
    fn built_in_takes(&self, call: &FunctionCall, given: &[SqlType]) -> bool {
        if call.json.is_some() {
            return true;
        }
        let null = |ty: &SqlType| {
            let null = Expr { kind: ExprKind::Null, at: 0 };
            // A row of no type has no field that the call could mean.
            let ty = if matches!(ty, SqlType::Record(_)) { SqlType::Record(0) } else { *ty };
            match ty {
                SqlType::Unknown => null,
                ty => Expr { kind: ExprKind::Cast { input: Box::new(null), ty }, at: 0 },
            }
        };
        let name = Name { text: call.name.text.clone(), at: 0 };
        let trial = FunctionCall {
            variadic: call.variadic,
            ..FunctionCall::plain(name, given.iter().map(null).collect())
        };
        let mut context = BindContext::unchecked(self.catalog);
        let binder = &mut context.binder();
        binder.level.allows_series = true;
        let is_named = call.names.iter().any(Option::is_some);
        !is_named
            && match binder.in_scope(&Rc::default()).built_in_call(&trial, 0) {
                Ok(_) => true,
                // What is not built may be made by a user; what cannot stand here is built.
                Err(error) => {
                    error.code() == SqlState::FEATURE_NOT_SUPPORTED
                        && !error.is_caused_by(orrery_base::Cause::FunctionNotBuilt)
                }
            }
    }

    fn precedes_pg_catalog(&self, function: &Function) -> bool {
        let path = self
            .actor
            .path
            .as_deref()
            .filter(|_| self.views.is_empty() && !self.reading.is_stored)
            .unwrap_or(&[]);
        let position = |schema: &str| path.iter().position(|it| it == schema);
        let own = position(self.catalog.schema_name(&function.name));
        own.zip(position("pg_catalog")).is_some_and(|(own, system)| own < system)
    }
}

/// The signatures of the built-in functions of this name for so many arguments, as far as tables have them.
fn built_in_rivals(name: &str, count: usize) -> Vec<Rival> {
    use SqlType::{Int4, Int8, Interval, Numeric, Timestamp, Timestamptz};
    let rival = |types| Rival { types, is_built_in: true };
    if name == "generate_series" {
        let numbers = [Int4, Int8, Numeric].map(|ty| vec![ty; count]);
        let times = [Timestamp, Timestamptz].map(|ty| vec![ty, ty, Interval]);
        return numbers.into_iter().chain(times).filter(|it| it.len() == count).map(rival).collect();
    }
    let scalars = functions::scalars(name)
        .iter()
        .filter(|function| !function.is_recent || function.args.iter().any(is_recent_type))
        .map(|function| *function as &dyn Signature);
    let all = scalars.chain(functions::aggregates(name).iter().map(|it| *it as &dyn Signature));
    let loose = |ty: SqlType| if is_any(ty) { SqlType::Unknown } else { ty };
    let fitting = all.filter(|it| takes_count(*it, count));
    fitting.map(|it| rival((0..count).map(|index| loose(place(it, index))).collect())).collect()
}

/// Whether earlier releases lacked this type, so that no call of theirs had such an argument.
fn is_recent_type(ty: &SqlType) -> bool {
    matches!(ty, SqlType::TextBacked(kind) if kind.needs_format_12())
}

/// What an argument of this type is taken as by a parameter. `None`: it does not fit.
fn taken_as(parameter: ValueType, given: SqlType, rows: RowFit<'_>) -> Option<SqlType> {
    let same_row = |ty: SqlType| match (ty, given) {
        (SqlType::Record(wanted), SqlType::Record(own)) => rows.fits(own, wanted),
        _ => true,
    };
    match parameter {
        // A text is implicitly a `regclass`, and as with `name` that is no exact match.
        ValueType::Plain(SqlType::Reg(orrery_types::Reg::Class)) if given.base() == SqlType::Text => {
            Some(SqlType::Name)
        }
        ValueType::Plain(ty) | ValueType::Domain(ty, _) => same_row(ty).then(|| ty.base()),
        ValueType::Pseudo(pseudo) => match (pseudo, given) {
            (Pseudo::Void | Pseudo::Trigger, _) => None,
            (Pseudo::Record, SqlType::Record(_) | SqlType::Unknown) => Some(SqlType::Record(0)),
            (Pseudo::Record, _) => None,
            (_, SqlType::Unknown) => Some(SqlType::Unknown),
            (pseudo, given) if pseudo.range().is_some() => {
                (range_element(given)?.0 == pseudo.range()?).then_some(given)
            }
            (Pseudo::AnyEnum, SqlType::Enum(_)) => Some(given),
            (Pseudo::AnyEnum, _) => None,
            (Pseudo::AnyNonArray | Pseudo::AnyCompatibleNonArray, SqlType::Array(_)) => None,
            (pseudo, SqlType::Array(_)) if pseudo.is_array() => Some(given.base()),
            (pseudo, _) if pseudo.is_array() => None,
            _ => Some(SqlType::Unknown),
        },
    }
}

/// Whether a type is one of multiranges or of ranges, and the type of their bounds. `None`: it is neither.
pub(super) fn range_element(ty: SqlType) -> Option<(bool, SqlType)> {
    match ty {
        SqlType::TextBacked(TextBacked::Range(span)) => Some((false, span.element())),
        SqlType::TextBacked(TextBacked::Multirange(span)) => Some((true, span.element())),
        _ => None,
    }
}

/// A function with the call's arguments in its places. `None`: it does not take them.
fn candidate(
    function: &Arc<Function>,
    given: &[SqlType],
    names: &[Option<Name>],
    spreads: bool,
    rows: RowFit<'_>,
) -> Option<Candidate> {
    let inputs = function.inputs();
    let is_variadic = inputs.last().is_some_and(|it| it.mode == ParameterMode::Variadic);
    let (mut types, mut places) = (Vec::with_capacity(given.len()), Vec::with_capacity(given.len()));
    for (index, ty) in given.iter().enumerate() {
        let (place, parameter) = match names.get(index).and_then(Option::as_ref) {
            Some(name) => {
                let place = inputs.iter().position(|it| it.name.as_ref() == Some(&name.text))?;
                (place, inputs[place].ty)
            }
            None if is_variadic && !spreads && index + 1 >= inputs.len() => {
                (inputs.len() - 1, element_of(inputs[inputs.len() - 1].ty)?)
            }
            None => (index, inputs.get(index)?.ty),
        };
        if names.get(index).is_some_and(Option::is_some) && places.contains(&place) {
            return None;
        }
        types.push(taken_as(parameter, *ty, rows)?);
        places.push(place);
    }
    let is_given = |place: usize| places.contains(&place);
    let is_whole = inputs.iter().enumerate().all(|(place, it)| is_given(place) || it.default.is_some());
    is_whole.then(|| Candidate { function: function.clone(), types, places })
}

fn element_of(ty: ValueType) -> Option<ValueType> {
    Some(match ty {
        ValueType::Plain(ty) => ValueType::Plain(ty.element()?),
        ValueType::Pseudo(Pseudo::AnyArray) => ValueType::Pseudo(Pseudo::AnyElement),
        ValueType::Pseudo(Pseudo::AnyCompatibleArray) => ValueType::Pseudo(Pseudo::AnyCompatible),
        _ => return None,
    })
}
