//! Functions. The layout is in the head of [`super`].

use super::{Reader, VERSION, Writer, damaged};
use crate::CastContext;
use crate::catalog::Volatility;
use crate::catalog::{Definition, Function, FunctionParameter, PSEUDO_TYPES, ParameterMode, ValueType};
use crate::catalog::{FunctionKind, SupportFunction, UserAggregate};
use crate::catalog::{Language, Parallel, PlannerHints, UserCast};
use orrery_base::Result;

const MODES: [ParameterMode; 5] = [
    ParameterMode::In,
    ParameterMode::Out,
    ParameterMode::InOut,
    ParameterMode::Variadic,
    ParameterMode::Table,
];

const CONTEXTS: [CastContext; 3] = [CastContext::Implicit, CastContext::Assignment, CastContext::Explicit];
const LANGUAGES: [Language; 2] = [Language::Sql, Language::Plpgsql];
const VOLATILITIES: [Volatility; 3] = [Volatility::Immutable, Volatility::Stable, Volatility::Volatile];

/// Encodes a function.
pub fn encode_function(function: &Function) -> Vec<u8> {
    let Function {
        id,
        name,
        parameters,
        result,
        is_set,
        body,
        is_standard,
        is_procedure,
        volatility,
        strict,
        language,
        settings,
        kind,
        hints,
    } = function;
    let mut out = Writer(vec![VERSION]);
    out.u32(*id);
    out.name(name);
    out.list(parameters, |out, FunctionParameter { name, mode, ty, default }| {
        out.opt(name.as_ref(), |out, name| out.str(name));
        out.place(&MODES, mode);
        out.value_type(*ty);
        out.opt(default.as_ref(), Writer::definition);
    });
    out.value_type(*result);
    out.bool(*is_set);
    out.definition(body);
    out.bits(&[*is_standard, *is_procedure]);
    out.place(&VOLATILITIES, volatility);
    out.bool(*strict);
    let has_hints = *hints != PlannerHints::DEFAULT;
    let has_kind = has_hints || *kind != FunctionKind::Plain;
    // Format 3 ends here.
    if *language != Language::Sql || !settings.is_empty() || has_kind {
        out.place(&LANGUAGES, language);
        out.list(settings, |out, (name, value)| {
            out.str(name);
            out.str(value);
        });
    }
    if has_kind {
        out.function_kind(kind);
    }
    // Format 11 ends here.
    if has_hints {
        out.place(&Parallel::ALL, &hints.parallel);
        out.u32(hints.cost.to_bits());
        out.u32(hints.rows.to_bits());
    }
    out.0
}

/// The other way round; XX001 for bytes that are no function.
pub fn decode_function(bytes: &[u8]) -> Result<Function> {
    let mut input = Reader::new(bytes)?;
    let mut function = Function {
        id: input.u32()?,
        name: input.name()?,
        parameters: input.list(|input| {
            Ok(FunctionParameter {
                name: input.opt(Reader::str)?,
                mode: input.item(&MODES)?,
                ty: input.value_type()?,
                default: input.opt(Reader::definition)?,
            })
        })?,
        result: input.value_type()?,
        is_set: input.bool()?,
        body: input.definition()?,
        is_standard: false,
        is_procedure: false,
        volatility: Volatility::Volatile,
        strict: false,
        language: Language::Sql,
        settings: Vec::new(),
        kind: Default::default(),
        hints: PlannerHints::DEFAULT,
    };
    [function.is_standard, function.is_procedure] = input.bits()?;
    if !function.is_standard {
        // A string may begin with any character.
        function.body = Definition::text(&function.body.encode());
    }
    function.volatility = input.item(&VOLATILITIES)?;
    function.strict = input.bool()?;
    if !input.0.is_empty() {
        function.language = input.item(&LANGUAGES)?;
        function.settings = input.list(|input| Ok((input.str()?, input.str()?)))?;
    }
    if !input.0.is_empty() {
        function.kind = input.function_kind()?;
    }
    if !input.0.is_empty() {
        function.hints = PlannerHints {
            parallel: input.item(&Parallel::ALL)?,
            cost: f32::from_bits(input.u32()?),
            rows: f32::from_bits(input.u32()?),
        };
    }
    input.end()?;
    Ok(function)
}

impl Writer {
    /// The place of a value in a list that never changes but at its end.
    pub(super) fn place<T: PartialEq>(&mut self, all: &[T], value: &T) {
        self.0.push(all.iter().position(|it| it == value).unwrap_or(0) as u8);
    }

    fn function_kind(&mut self, kind: &FunctionKind) {
        match kind {
            FunctionKind::Plain => self.0.push(0),
            FunctionKind::Aggregate(it) => {
                self.0.push(1);
                self.support_function(&it.transition);
                self.value_type(it.state);
                self.opt(it.initial.as_ref(), |out, text| out.str(text));
                self.opt(it.finish.as_ref(), Writer::support_function);
                self.bool(it.finish_takes_arguments);
            }
            FunctionKind::Operator(function) => {
                self.0.push(2);
                self.support_function(function);
            }
            FunctionKind::Cast(cast) => {
                self.0.push(3);
                self.value_type(cast.source);
                self.value_type(cast.target);
                self.opt(cast.function.as_ref(), |out, id| out.u32(*id));
                self.place(&CONTEXTS, &cast.context);
            }
        }
    }

    fn support_function(&mut self, function: &SupportFunction) {
        self.bool(matches!(function, SupportFunction::User(_)));
        match function {
            SupportFunction::User(id) => self.u32(*id),
            SupportFunction::BuiltIn(name) => self.str(name),
        }
    }

    fn value_type(&mut self, ty: ValueType) {
        match ty {
            ValueType::Plain(ty) => {
                self.0.push(0);
                self.ty(ty);
            }
            ValueType::Domain(ty, id) => {
                self.0.push(1);
                self.ty(ty);
                self.u32(id);
            }
            ValueType::Pseudo(pseudo) => {
                self.0.push(2);
                self.place(&PSEUDO_TYPES.map(|it| it.0), &pseudo);
            }
        }
    }
}

impl Reader<'_> {
    pub(super) fn item<T: Copy>(&mut self, all: &[T]) -> Result<T> {
        all.get(usize::from(self.u8()?)).copied().ok_or_else(damaged)
    }

    fn function_kind(&mut self) -> Result<FunctionKind> {
        Ok(match self.u8()? {
            0 => FunctionKind::Plain,
            1 => FunctionKind::Aggregate(Box::new(UserAggregate {
                transition: self.support_function()?,
                state: self.value_type()?,
                initial: self.opt(Reader::str)?,
                finish: self.opt(Reader::support_function)?,
                finish_takes_arguments: self.bool()?,
            })),
            2 => FunctionKind::Operator(self.support_function()?),
            3 => FunctionKind::Cast(Box::new(UserCast {
                source: self.value_type()?,
                target: self.value_type()?,
                function: self.opt(Reader::u32)?,
                context: self.item(&CONTEXTS)?,
            })),
            _ => return Err(damaged()),
        })
    }

    fn support_function(&mut self) -> Result<SupportFunction> {
        Ok(if self.bool()? {
            SupportFunction::User(self.u32()?)
        } else {
            SupportFunction::BuiltIn(self.str()?)
        })
    }

    fn value_type(&mut self) -> Result<ValueType> {
        Ok(match self.u8()? {
            0 => ValueType::Plain(self.ty()?),
            1 => ValueType::Domain(self.ty()?, self.u32()?),
            2 => ValueType::Pseudo(self.item(&PSEUDO_TYPES.map(|it| it.0))?),
            _ => return Err(damaged()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SqlType;
    use crate::catalog::Pseudo;

    #[test]
    fn functions_come_back() {
        let parameter = |mode, ty| FunctionParameter { name: Some("a".into()), mode, ty, default: None };
        let function = Function {
            id: 1003,
            name: "f".into(),
            parameters: vec![
                parameter(ParameterMode::InOut, ValueType::Domain(SqlType::Int4, 1001)),
                FunctionParameter {
                    name: None,
                    default: Some(Definition::text("1")),
                    ..parameter(ParameterMode::Variadic, ValueType::Pseudo(Pseudo::AnyArray))
                },
            ],
            result: ValueType::Pseudo(Pseudo::Void),
            is_set: true,
            body: Definition::resolved("SELECT 1"),
            is_standard: true,
            is_procedure: true,
            volatility: Volatility::Stable,
            strict: true,
            language: Language::Sql,
            settings: Vec::new(),
            kind: Default::default(),
            hints: PlannerHints::DEFAULT,
        };
        let bytes = encode_function(&function);
        assert_eq!(decode_function(&bytes).unwrap(), function);
        for len in 0..bytes.len() {
            assert!(decode_function(&bytes[..len]).is_err(), "cut at {len}");
        }
    }

    #[test]
    fn golden_bytes() {
        let function = Function {
            id: 1000,
            name: "f".into(),
            parameters: Vec::new(),
            result: ValueType::Plain(SqlType::Int4),
            is_set: false,
            body: Definition::text("s"),
            is_standard: false,
            is_procedure: false,
            volatility: Volatility::Volatile,
            strict: false,
            language: Language::Sql,
            settings: Vec::new(),
            kind: Default::default(),
            hints: PlannerHints::DEFAULT,
        };
        let hex: String = encode_function(&function).iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "01e8030000010000006600000000000300010000007300".to_owned() + "0200");
    }
}
