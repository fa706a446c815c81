//! CREATE, ALTER and DROP of collations, and of text search configurations and dictionaries.

use super::DdlBinder;
use crate::bind::names::NameResolver;
use crate::ddl::{Ddl, TextChange};
use crate::system::text_search::{self, resolve};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{Name, TextAction, TextAlteration, TextOptions, TextStatement};
use orrery_text::parser::KINDS;
use orrery_types::catalog::text_objects::{TextKind, TextObject};
use orrery_types::names;
use std::sync::Arc;

impl NameResolver<'_> {
    /// An object to be changed. Errors: 42704; 0A000 for a built-in one.
    pub(crate) fn text_object(&self, kind: TextKind, name: &Name) -> Result<Arc<TextObject>> {
        match resolve(self.catalog, kind, &name.text)? {
            found if found.is_built_in() => {
                Err(Error::unsupported(format!("changing a built-in {}", kind.words())).at(name.at))
            }
            found => Ok(found.object),
        }
    }
}

impl DdlBinder<'_, '_> {
    pub(crate) fn text_statement(&self, TextStatement { kind, action }: &TextStatement) -> Result<Ddl> {
        Ok(Ddl::Text(match action {
            TextAction::Create { name, if_not_exists, options } => {
                let stored = self.names.new_name(name)?.text;
                if orrery_types::catalog::is_temporary(&stored) {
                    return Err(Error::unsupported(format!("a temporary {}", kind.words())).at(name.at));
                }
                if *if_not_exists && self.catalog.text_objects_of(*kind).any(|it| it.name == stored) {
                    return Ok(Ddl::Nothing(format!(
                        "{} \"{}\" already exists, skipping",
                        kind.words(),
                        names::last(&stored)
                    )));
                }
                TextChange::Create(self.with_options(TextObject::new(*kind, &stored, &[]), options)?)
            }
            TextAction::Alter(name, alteration) => TextChange::Alter(
                self.altered(Arc::unwrap_or_clone(self.names.text_object(*kind, name)?), alteration)?,
            ),
            TextAction::Drop { names, if_exists, cascade } => {
                let found = names.iter().map(|it| self.names.text_object(*kind, it).map(|it| it.id));
                let is_skipped = |error: &Error| *if_exists && error.code() == SqlState::UNDEFINED_OBJECT;
                let ids =
                    found.filter(|it| !it.as_ref().is_err_and(is_skipped)).collect::<Result<Vec<_>>>()?;
                ids.iter().try_for_each(|id| self.refuse_part(*id))?;
                TextChange::Drop { kind: *kind, ids, cascade: *cascade }
            }
        }))
    }

    fn with_options(&self, mut object: TextObject, options: &TextOptions) -> Result<TextObject> {
        for (name, value) in options {
            object.options.retain(|it| it.0 != *name);
            let value = value.as_deref().map(|it| if name == "template" { names::last(it) } else { it });
            object.options.extend(value.map(|it| (name.clone(), it.to_owned())));
        }
        match object.kind {
            TextKind::Dictionary => text_search::dictionary(&object).map(|_| object),
            TextKind::Collation => crate::system::collations::normalized(self.catalog, object),
            TextKind::Configuration => {
                match (object.options.len(), object.option("parser"), object.option("copy")) {
                    (1, Some("default"), _) => Ok(object),
                    (1, Some(other), _) => Err(Error::new(
                        SqlState::UNDEFINED_OBJECT,
                        format!("text search parser \"{other}\" does not exist"),
                    )),
                    (1, _, Some(source)) => {
                        let source = Arc::unwrap_or_clone(resolve(self.catalog, object.kind, source)?.object);
                        Ok(TextObject { name: object.name, ..source })
                    }
                    _ => Err(Error::new(
                        SqlState::SYNTAX_ERROR,
                        "a text search configuration takes either PARSER or COPY",
                    )),
                }
            }
        }
    }

    fn altered(&self, mut object: TextObject, alteration: &TextAlteration) -> Result<TextObject> {
        let dictionary =
            |name: &Name| resolve(self.catalog, TextKind::Dictionary, &name.text).map(|it| it.reference());
        let wrong = |code, token: &Name, what| {
            Err(Error::new(code, format!("mapping for token type \"{}\" {what}", token.text)))
        };
        match alteration {
            TextAlteration::Options(options) => return self.with_options(object, options),
            TextAlteration::Map { tokens, dictionaries, is_new } => {
                let (chain, before) = (
                    dictionaries.iter().map(dictionary).collect::<Result<Vec<_>>>()?,
                    object.mappings.clone(),
                );
                for token in tokens {
                    if *is_new && before.contains_key(&token_number(token)?) {
                        return wrong(SqlState::UNIQUE_VIOLATION, token, "already exists");
                    }
                    object.mappings.insert(token_number(token)?, chain.clone());
                }
            }
            TextAlteration::Replace { tokens, old, new } => {
                let (old, new) = (dictionary(old)?, dictionary(new)?);
                let tokens = tokens.iter().map(token_number).collect::<Result<Vec<_>>>()?;
                let chains =
                    object.mappings.iter_mut().filter(|it| tokens.is_empty() || tokens.contains(it.0));
                chains.flat_map(|it| it.1).filter(|it| **it == old).for_each(|it| *it = new.clone());
            }
            TextAlteration::Unmap { tokens, if_exists } => {
                for token in tokens {
                    if object.mappings.remove(&token_number(token)?).is_none() && !if_exists {
                        return wrong(SqlState::UNDEFINED_OBJECT, token, "does not exist");
                    }
                }
            }
        }
        Ok(object)
    }
}

fn token_number(name: &Name) -> Result<u8> {
    let missing = || {
        Error::new(SqlState::INVALID_PARAMETER_VALUE, format!("token type \"{}\" does not exist", name.text))
    };
    KINDS.iter().find(|it| it.1 == name.text).map(|it| it.0 as u8).ok_or_else(missing)
}
