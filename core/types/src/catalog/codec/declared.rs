//! What version 5 of a table's row adds, and extensions. The layout is in the head of [`super`].

use super::{Reader, VERSION, Writer, damaged};
use crate::catalog::Table;
use crate::catalog::declared::{
    DeclaredColumn, DeclaredIndex, DeclaredKey, DeclaredTable, Extension, ReplicaIdentity,
};
use crate::catalog::options::{OptionName, StorageOptions};
use orrery_base::Result;

/// Comes before the name of the index that is a replica identity.
const USING_INDEX: &str = "index:";

/// Whether a table's row needs version 5.
pub(super) fn is_needed(table: &Table) -> bool {
    table.has_declarations() || table.foreign_keys.iter().any(|key| key.skips_check || key.skips_actions)
}

pub(super) fn encode(out: &mut Writer, table: &Table) {
    let word = |out: &mut Writer, word: &Option<String>| out.opt(word.as_ref(), |out, word| out.str(word));
    let options = |out: &mut Writer, options: &StorageOptions| {
        out.list(&options.reloptions(), |out, option| out.str(option))
    };
    let declared = &table.declared;
    options(out, &declared.options);
    out.bool(declared.is_unlogged);
    word(out, &identity_word(&declared.replica_identity));
    out.ordinals(&declared.key_include);
    options(out, &declared.key_options);
    for DeclaredColumn { collation, has_full_precision, storage, statistics_target, .. } in
        table.columns.iter().map(|it| &it.declared)
    {
        word(out, collation);
        out.bool(*has_full_precision);
        word(out, storage);
        out.opt(statistics_target.as_ref(), |out, target| out.u32(*target));
    }
    for index in &table.indexes {
        out.list(&index.declared.keys, |out, key| {
            word(out, &key.collation);
            word(out, &key.class);
            if index.kind.is_gist_or_brin() {
                options(out, &key.parameters);
            }
        });
        options(out, &index.declared.options);
    }
    table.foreign_keys.iter().for_each(|key| out.bits(&[key.skips_check, key.skips_actions]));
}

pub(super) fn decode(input: &mut Reader<'_>, table: &mut Table) -> Result<()> {
    table.declared = DeclaredTable {
        options: options(input)?,
        is_unlogged: input.bool()?,
        replica_identity: replica_identity(input)?,
        key_include: input.ordinals()?,
        key_options: options(input)?,
        is_captured: false,
    };
    if table.declared.key_include.iter().any(|ordinal| *ordinal >= table.columns.len()) {
        return Err(damaged());
    }
    for column in &mut table.columns {
        column.declared = DeclaredColumn {
            collation: input.opt(Reader::str)?,
            has_full_precision: input.bool()?,
            storage: input.opt(Reader::str)?,
            statistics_target: input.opt(Reader::u32)?,
            ..DeclaredColumn::default()
        };
    }
    for index in &mut table.indexes {
        let keys = input.list(|input| {
            Ok(DeclaredKey {
                collation: input.opt(Reader::str)?,
                class: input.opt(Reader::str)?,
                parameters: if index.kind.is_gist_or_brin() {
                    options(input)?
                } else {
                    StorageOptions::default()
                },
            })
        })?;
        index.declared = DeclaredIndex { keys, options: options(input)?, ..DeclaredIndex::default() };
    }
    for key in &mut table.foreign_keys {
        [key.skips_check, key.skips_actions] = input.bits()?;
    }
    Ok(())
}

fn options(input: &mut Reader<'_>) -> Result<StorageOptions> {
    let mut options = StorageOptions::default();
    for stored in input.list(Reader::str)? {
        let (name, value) = stored.split_once('=').ok_or_else(damaged)?;
        options.change(&[(OptionName::parse(name), Some(value.to_owned()))]);
    }
    Ok(options)
}

fn identity_word(identity: &ReplicaIdentity) -> Option<String> {
    Some(match identity {
        ReplicaIdentity::PrimaryKey => return None,
        ReplicaIdentity::Full => "full".to_owned(),
        ReplicaIdentity::Nothing => "nothing".to_owned(),
        ReplicaIdentity::Index(name) => format!("{USING_INDEX}{name}"),
        ReplicaIdentity::DroppedIndex => USING_INDEX.to_owned(),
    })
}

fn replica_identity(input: &mut Reader<'_>) -> Result<ReplicaIdentity> {
    Ok(match input.opt(Reader::str)?.as_deref() {
        None => ReplicaIdentity::PrimaryKey,
        Some("full") => ReplicaIdentity::Full,
        Some("nothing") => ReplicaIdentity::Nothing,
        Some(USING_INDEX) => ReplicaIdentity::DroppedIndex,
        Some(word) => ReplicaIdentity::Index(word.strip_prefix(USING_INDEX).ok_or_else(damaged)?.to_owned()),
    })
}

/// Encodes an extension.
pub fn encode_extension(extension: &Extension) -> Vec<u8> {
    let mut out = Writer(vec![VERSION]);
    out.u32(extension.id);
    out.str(&extension.name);
    out.opt(extension.schema.as_ref(), |out, schema| out.u32(*schema));
    out.0
}

/// The other way round; XX001 for bytes that are none.
pub fn decode_extension(bytes: &[u8]) -> Result<Extension> {
    let mut input = Reader::new(bytes)?;
    let extension = Extension { id: input.u32()?, name: input.str()?, schema: input.opt(Reader::u32)? };
    input.end()?;
    Ok(extension)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn golden_bytes_of_an_extension() {
        let extension = Extension { id: 1000, name: "e".into(), schema: Some(1001) };
        let bytes = [1, 0xe8, 3, 0, 0, 1, 0, 0, 0, b'e', 1, 0xe9, 3, 0, 0];
        assert_eq!(encode_extension(&extension), bytes);
        assert_eq!(decode_extension(&bytes).unwrap(), extension);
    }
}
