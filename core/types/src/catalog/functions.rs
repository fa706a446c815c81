//! Functions that users define.

use super::Catalog;
use crate::SqlType;
use crate::names;
use std::sync::Arc;

/// A function.
#[derive(Clone, Debug, PartialEq)]
pub struct Function {
    pub id: u32,
    /// Its stored name: several may have one, if their arguments differ.
    pub name: String,
    /// Its parameters; those of RETURNS TABLE after the others.
    pub parameters: Vec<FunctionParameter>,
    /// What it gives, where that is not what its OUT parameters say.
    pub result: ValueType,
    /// RETURNS SETOF, RETURNS TABLE
    pub is_set: bool,
    /// Its statements. As in PostgreSQL, the names in a body that was given as a string are looked up at each call.
    pub body: super::Definition,
    /// RETURN or BEGIN ATOMIC, not a string.
    pub is_standard: bool,
    /// A procedure: CALL runs it, and nothing else does.
    pub is_procedure: bool,
    /// What it was said to be.
    pub volatility: Volatility,
    /// NULL if an argument is.
    pub strict: bool,
    pub language: Language,
    /// The settings that it runs under, other than `search_path`: names and values.
    pub settings: Vec<(String, String)>,
    pub kind: super::FunctionKind,
    pub hints: PlannerHints,
}

/// PARALLEL, COST and ROWS. They are kept for PostgreSQL's planner, and change nothing here.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct PlannerHints {
    pub parallel: Parallel,
    pub cost: f32,
    /// It counts only for a function that returns a set.
    pub rows: f32,
}

impl PlannerHints {
    pub const DEFAULT: PlannerHints = PlannerHints { parallel: Parallel::Unsafe, cost: 100.0, rows: 1000.0 };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Parallel {
    Unsafe,
    Restricted,
    Safe,
}

impl Parallel {
    /// The places are their numbers in stored bytes.
    pub const ALL: [Parallel; 3] = [Parallel::Unsafe, Parallel::Restricted, Parallel::Safe];

    pub fn word(self) -> &'static str {
        ["unsafe", "restricted", "safe"][self as usize]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    Sql,
    Plpgsql,
    /// A function of the program that has the database open. It is never stored.
    Host,
}

impl Language {
    pub fn name(self) -> &'static str {
        match self {
            Language::Sql => "sql",
            Language::Plpgsql => "plpgsql",
            Language::Host => "host",
        }
    }
}

/// A parameter of a function.
#[derive(Clone, Debug, PartialEq)]
pub struct FunctionParameter {
    pub name: Option<String>,
    /// Which way it goes.
    pub mode: ParameterMode,
    pub ty: ValueType,
    /// DEFAULT, as SQL text.
    pub default: Option<super::Definition>,
}

/// Which way a parameter goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
    Variadic,
    /// A column of RETURNS TABLE.
    Table,
}

impl ParameterMode {
    /// Whether a call gives a value for it.
    pub fn is_input(self) -> bool {
        matches!(self, ParameterMode::In | ParameterMode::InOut | ParameterMode::Variadic)
    }

    /// Whether it is part of what the function gives.
    pub fn is_output(self) -> bool {
        matches!(self, ParameterMode::Out | ParameterMode::InOut | ParameterMode::Table)
    }
}

/// A type in a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueType {
    /// One that values have.
    Plain(SqlType),
    /// A domain, by its id, over this type.
    Domain(SqlType, u32),
    /// One that only signatures have.
    Pseudo(Pseudo),
}

/// Types that only signatures have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pseudo {
    AnyElement,
    AnyArray,
    AnyNonArray,
    AnyEnum,
    AnyCompatible,
    AnyCompatibleArray,
    AnyCompatibleNonArray,
    Record,
    Void,
    AnyRange,
    AnyMultirange,
    AnyCompatibleRange,
    AnyCompatibleMultirange,
    Trigger,
}

/// All of them with their names; the places are their numbers in stored bytes.
pub const PSEUDO_TYPES: [(Pseudo, &str); 14] = [
    (Pseudo::AnyElement, "anyelement"),
    (Pseudo::AnyArray, "anyarray"),
    (Pseudo::AnyNonArray, "anynonarray"),
    (Pseudo::AnyEnum, "anyenum"),
    (Pseudo::AnyCompatible, "anycompatible"),
    (Pseudo::AnyCompatibleArray, "anycompatiblearray"),
    (Pseudo::AnyCompatibleNonArray, "anycompatiblenonarray"),
    (Pseudo::Record, "record"),
    (Pseudo::Void, "void"),
    (Pseudo::AnyRange, "anyrange"),
    (Pseudo::AnyMultirange, "anymultirange"),
    (Pseudo::AnyCompatibleRange, "anycompatiblerange"),
    (Pseudo::AnyCompatibleMultirange, "anycompatiblemultirange"),
    (Pseudo::Trigger, "trigger"),
];

impl Pseudo {
    /// Whether the arguments of a call say which type it is.
    pub fn is_polymorphic(self) -> bool {
        !matches!(self, Pseudo::Record | Pseudo::Void | Pseudo::Trigger)
    }

    /// Whether it stands for an array of the type that the others of its family stand for.
    pub fn is_array(self) -> bool {
        matches!(self, Pseudo::AnyArray | Pseudo::AnyCompatibleArray)
    }

    /// The range or the multirange (`true`) of the type that the others of its family stand for; `None`: it is neither.
    pub fn range(self) -> Option<bool> {
        match self {
            Pseudo::AnyRange | Pseudo::AnyCompatibleRange => Some(false),
            Pseudo::AnyMultirange | Pseudo::AnyCompatibleMultirange => Some(true),
            _ => None,
        }
    }

    /// Whether arguments of several types agree on a common one.
    pub fn is_compatible(self) -> bool {
        self.name().starts_with("anycompatible")
    }

    pub fn name(self) -> &'static str {
        PSEUDO_TYPES.iter().find(|it| it.0 == self).map_or("", |it| it.1)
    }
}

impl ValueType {
    /// Whether the arguments of a call say which type it is.
    pub fn is_polymorphic(self) -> bool {
        matches!(self, ValueType::Pseudo(pseudo) if pseudo.is_polymorphic())
    }

    /// The type that values have; `None` for those that only signatures have.
    pub fn plain(self) -> Option<SqlType> {
        match self {
            ValueType::Plain(ty) | ValueType::Domain(ty, _) => Some(ty.layout()),
            ValueType::Pseudo(_) => None,
        }
    }
}

impl Function {
    /// The least id of the built-in functions and relations that are written in SQL. No object of a user's gets so far.
    pub const FIRST_BUILT_IN_ID: u32 = u32::MAX - (1 << 20);

    /// If so, the names of functions and operators in its body mean built-in ones only.
    pub fn is_built_in(&self) -> bool {
        self.id >= Function::FIRST_BUILT_IN_ID
    }

    /// A volatile function that is not in the catalog.
    pub fn anonymous(
        name: &str,
        args: &[SqlType],
        result: ValueType,
        language: Language,
        body: &str,
    ) -> Function {
        let parameter = |ty: &SqlType| FunctionParameter {
            name: None,
            mode: ParameterMode::In,
            ty: ValueType::Plain(*ty),
            default: None,
        };
        Function {
            id: 0,
            name: name.to_owned(),
            parameters: args.iter().map(parameter).collect(),
            result,
            is_set: false,
            body: super::Definition::text(body),
            is_standard: false,
            is_procedure: false,
            volatility: Volatility::Volatile,
            strict: false,
            language,
            settings: Vec::new(),
            kind: Default::default(),
            hints: PlannerHints::DEFAULT,
        }
    }

    pub fn returns_void(&self) -> bool {
        self.result == ValueType::Pseudo(Pseudo::Void)
    }

    pub fn returns_trigger(&self) -> bool {
        self.result == ValueType::Pseudo(Pseudo::Trigger)
    }

    /// The parameters that a call gives values for.
    pub fn inputs(&self) -> Vec<&FunctionParameter> {
        self.parameters.iter().filter(|it| it.mode.is_input()).collect()
    }

    /// The parameters that it gives values for.
    pub fn outputs(&self) -> Vec<&FunctionParameter> {
        self.parameters.iter().filter(|it| it.mode.is_output()).collect()
    }

    /// What it gives: a row of its own where several parameters go out.
    pub fn value_type(&self) -> ValueType {
        match self.outputs().as_slice() {
            [] => self.result,
            [one] => one.ty,
            _ => ValueType::Plain(SqlType::Record(self.id)),
        }
    }

    /// The fields of a row of its own; `None` where there is none, or a call says what they are.
    pub fn fields(&self) -> Option<Vec<(String, SqlType)>> {
        let outputs = self.outputs();
        if outputs.len() < 2 {
            return None;
        }
        let named = |(place, it): (usize, &&FunctionParameter)| {
            let name = it.name.clone().unwrap_or_else(|| format!("column{}", place + 1));
            Some((name, it.ty.plain()?))
        };
        outputs.iter().enumerate().map(named).collect()
    }

    /// Whether it and another of its name cannot be told apart by their arguments.
    pub fn takes_the_same(&self, other: &[ValueType]) -> bool {
        self.inputs().iter().map(|it| it.ty).eq(other.iter().copied())
    }
}

impl Catalog {
    /// The functions of this stored name.
    pub fn functions_named<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a Arc<Function>> {
        self.functions.values().filter(move |it| it.name == name)
    }

    /// How users read a type of a signature.
    pub fn shown_type(&self, ty: ValueType) -> String {
        let named = |id: u32| {
            let ty = self.types.get(&id).map(|it| it.name.as_str());
            ty.or_else(|| self.relation_name(id)).map(|it| self.shown_name(it))
        };
        match ty {
            ValueType::Pseudo(pseudo) => pseudo.name().to_owned(),
            ValueType::Domain(ty, id) => {
                named(id).unwrap_or_else(|| ty.name()) + self.domain_brackets(ty, id)
            }
            ValueType::Plain(ty) => match self.type_id(ty.element().unwrap_or(ty)) {
                Some(id) => {
                    let name = named(id).unwrap_or_else(|| "record".to_owned());
                    if ty.element().is_some() { format!("{name}[]") } else { name }
                }
                _ => ty.name(),
            },
        }
    }

    /// `name(types)`, as errors and `regprocedure` have it.
    pub fn signature(&self, function: &Function) -> String {
        let args: Vec<String> = function.inputs().iter().map(|it| self.shown_type(it.ty)).collect();
        format!("{}({})", names::last(&function.name), args.join(","))
    }
}

/// PostgreSQL's volatility classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Volatility {
    /// Same arguments, same result, for ever.
    Immutable,
    /// Same within a statement.
    Stable,
    /// New each time.
    Volatile,
}

impl Function {
    /// Whether a release before format 10 may have stored it for these arguments. To those, `regclass[]` and the like were `bigint[]`.
    pub fn was_declared_with(&self, other: &[ValueType]) -> bool {
        self.takes_the_same(&Vec::from_iter(other.iter().map(|ty| ty.before_format_10())))
    }
}

impl ValueType {
    /// See [`Function::was_declared_with`].
    #[must_use]
    pub fn before_format_10(self) -> ValueType {
        match self {
            ValueType::Plain(ty @ SqlType::Array(_)) => ValueType::Plain(ty.as_numbers()),
            other => other,
        }
    }
}
