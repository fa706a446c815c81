//! Users' types and schemas. The layout is in the head of [`super`].

use super::{Reader, VERSION, Writer, damaged};
use crate::catalog::text_objects::{DictionaryRef, TextKind, TextObject};
use crate::catalog::{Domain, UserType, UserTypeKind};
use crate::text_backed::TextBacked;
use crate::vector::VectorKind;
use orrery_base::Result;

/// Encodes a type.
pub fn encode_type(ty: &UserType) -> Vec<u8> {
    let UserType { id, name, kind } = ty;
    let mut out = Writer(vec![VERSION]);
    out.u32(*id);
    out.name(name);
    match kind {
        UserTypeKind::Enum(labels) => {
            out.0.push(0);
            out.list(labels, |out, label| out.str(label));
        }
        UserTypeKind::Composite(fields) => {
            out.0.push(1);
            out.list(fields, |out, (name, ty, domain)| {
                out.str(name);
                out.ty(*ty);
                out.opt(domain.as_ref(), |out, id| out.u32(*id));
            });
        }
        UserTypeKind::Vector(kind) => out.0.extend([4, *kind as u8]),
        UserTypeKind::Backed(own) => {
            out.0.push(3);
            out.u32(own.code());
        }
        UserTypeKind::Domain(Domain { base, parent, not_null, default, checks, collation }) => {
            out.0.push(2);
            out.ty(*base);
            out.bits(&[*not_null, parent.is_some()]);
            parent.iter().for_each(|parent| out.u32(*parent));
            out.opt(default.as_ref(), Writer::definition);
            out.list(checks, super::encode_check);
            collation.iter().for_each(|name| out.str(name));
        }
    }
    out.0
}

/// The other way round; XX001 for bytes that are no type.
pub fn decode_type(bytes: &[u8]) -> Result<UserType> {
    let mut input = Reader::new(bytes)?;
    let (id, name) = (input.u32()?, input.name()?);
    let kind = match input.u8()? {
        0 => UserTypeKind::Enum(input.list(Reader::str)?),
        1 => UserTypeKind::Composite(
            input.list(|input| Ok((input.str()?, input.ty()?, input.opt(Reader::u32)?)))?,
        ),
        2 => {
            let base = input.ty()?;
            let [not_null, has_parent] = input.bits()?;
            UserTypeKind::Domain(Domain {
                base,
                parent: if has_parent { Some(input.u32()?) } else { None },
                not_null,
                default: input.opt(Reader::definition)?,
                checks: input.list(super::decode_check)?,
                collation: if input.0.is_empty() { None } else { Some(input.str()?) },
            })
        }
        3 => UserTypeKind::Backed(TextBacked::of_code(input.u32()?).ok_or_else(damaged)?),
        4 => UserTypeKind::Vector(*VectorKind::ALL.get(usize::from(input.u8()?)).ok_or_else(damaged)?),
        _ => return Err(damaged()),
    };
    input.end()?;
    Ok(UserType { id, name, kind })
}

/// Text objects are in the tree of types, with kinds from here on.
const FIRST_TEXT_KIND: u8 = 16;

pub fn encode_text_object(object: &TextObject) -> Vec<u8> {
    let mut out = Writer(vec![VERSION]);
    out.u32(object.id);
    out.str(&object.name);
    out.0.push(FIRST_TEXT_KIND + object.kind as u8);
    out.list(&object.options, |out, (name, value)| {
        out.str(name);
        out.str(value);
    });
    out.list(&Vec::from_iter(&object.mappings), |out, (token, chain)| {
        out.0.push(**token);
        out.list(chain, |out, dictionary| {
            out.bool(matches!(dictionary, DictionaryRef::User(_)));
            match dictionary {
                DictionaryRef::BuiltIn(name) => out.str(name),
                DictionaryRef::User(id) => out.u32(*id),
            }
        });
    });
    out.0
}

/// `None`: the row is a type's. Errors: XX001.
pub fn decode_text_object(bytes: &[u8]) -> Result<Option<TextObject>> {
    let mut input = Reader::new(bytes)?;
    let (id, name) = (input.u32()?, input.str()?);
    let Some(&kind) = TextKind::ALL.get(usize::from(input.u8()?.wrapping_sub(FIRST_TEXT_KIND))) else {
        return Ok(None);
    };
    let options = input.list(|input| Ok((input.str()?, input.str()?)))?;
    let dictionary = |input: &mut Reader<'_>| match input.bool()? {
        true => input.u32().map(DictionaryRef::User),
        false => input.str().map(DictionaryRef::BuiltIn),
    };
    let mappings = input.list(|input| Ok((input.u8()?, input.list(dictionary)?)))?.into_iter().collect();
    input.end().map(|()| Some(TextObject { id, name, kind, options, mappings }))
}

/// Encodes a schema.
pub fn encode_schema(id: u32, name: &str) -> Vec<u8> {
    let mut out = Writer(vec![VERSION]);
    out.u32(id);
    out.str(name);
    out.0
}

/// The other way round; XX001 for bytes that are no schema.
pub fn decode_schema(bytes: &[u8]) -> Result<(u32, String)> {
    let mut input = Reader::new(bytes)?;
    let schema = (input.u32()?, input.str()?);
    input.end()?;
    Ok(schema)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SqlType;
    use crate::catalog::{Check, Definition};

    #[test]
    fn types_come_back() {
        let check = |kind: UserTypeKind| {
            let ty = UserType { id: 1000, name: "t".into(), kind };
            assert_eq!(decode_type(&encode_type(&ty)).unwrap(), ty);
        };
        check(UserTypeKind::Enum(vec!["a".into(), "b".into()]));
        let fields = vec![
            ("a".to_owned(), SqlType::Varchar(Some(3)), None),
            ("b".to_owned(), SqlType::Enum(1001), Some(7)),
            ("c".to_owned(), SqlType::Record(1002).array().unwrap(), None),
        ];
        check(UserTypeKind::Composite(fields));
        check(UserTypeKind::Domain(Domain {
            collation: None,
            base: SqlType::Int4,
            parent: Some(999),
            not_null: true,
            default: Some(Definition::text("1")),
            checks: vec![Check::new("c".into(), Definition::column("value"))],
        }));
    }

    #[test]
    fn schemas_come_back() {
        let bytes = encode_schema(1000, "s");
        assert_eq!(decode_schema(&bytes).unwrap(), (1000, "s".to_owned()));
        assert_eq!(bytes, [1, 0xe8, 3, 0, 0, 1, 0, 0, 0, b's']);
    }

    #[test]
    fn golden_bytes() {
        let kind = UserTypeKind::Enum(vec!["a".into()]);
        let bytes = encode_type(&UserType { id: 1000, name: "t".into(), kind });
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(hex, "01e80300000100000074000100000001000000".to_owned() + "61");
    }
}
