//! Casts that users define. The catalog keeps each as a [`FunctionKind::Cast`].

use super::{Catalog, Function, FunctionKind, Language, ValueType};
use crate::text_backed::TextBacked;
use crate::{CastContext, SqlType};
use orrery_base::{Error, Result};

#[derive(Clone, Debug, PartialEq)]
pub struct UserCast {
    pub source: ValueType,
    pub target: ValueType,
    /// The id of a user's function. `None`: WITH INOUT.
    pub function: Option<u32>,
    pub context: CastContext,
}

impl UserCast {
    /// Its entry in the catalog. No identifier is empty, so no call finds it by name.
    pub fn into_entry(self) -> Function {
        let empty = Function::anonymous("", &[], self.target, Language::Sql, "");
        Function { kind: FunctionKind::Cast(Box::new(self)), ..empty }
    }
}

impl Catalog {
    /// All of them, with their ids.
    pub fn casts(&self) -> impl Iterator<Item = (u32, &UserCast)> {
        self.functions.values().filter_map(|entry| Some((entry.id, entry.cast()?)))
    }

    pub fn cast_between(&self, source: ValueType, target: ValueType) -> Option<(u32, &UserCast)> {
        self.casts().find(|(_, cast)| cast.source == source && cast.target == target)
    }

    /// As messages call a cast.
    pub fn describe_cast(&self, source: ValueType, target: ValueType) -> String {
        format!("cast from type {} to type {}", self.shown_type(source), self.shown_type(target))
    }

    /// Errors: 42501 unless the current user owns one of its types. The built-in types belong to the superusers.
    pub fn require_cast_owner(&self, cast: &UserCast) -> Result<()> {
        let user = self.viewer.current;
        // Whoever creates an extension must not decide what the casts of its types run.
        let is_created = |ty: &SqlType| {
            matches!(
                ty,
                SqlType::Enum(_)
                    | SqlType::Record(_)
                    | SqlType::TextBacked(TextBacked::Range(_) | TextBacked::Multirange(_))
            )
        };
        let owns = |ty: ValueType| {
            let element = ty.plain().map(|plain| plain.element().unwrap_or(plain));
            let id = ty.domain().or_else(|| self.type_id(element.filter(is_created)?));
            id.is_some_and(|id| self.access.owns(user, id))
        };
        if self.access.is_superuser(user) || owns(cast.source) || owns(cast.target) {
            return Ok(());
        }
        let [source, target] = [cast.source, cast.target].map(|ty| self.shown_type(ty));
        Err(Error::denied(format!("must be owner of type {source} or type {target}")))
    }
}
