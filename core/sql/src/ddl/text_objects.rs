//! Collations, text search configurations and dictionaries as catalog rows.

use super::alter::At;
use super::change::Change;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::text_objects::{TextKind, TextObject};
use orrery_types::catalog::trees::TYPES;
use orrery_types::catalog::{CatalogFormat, codec};
use orrery_types::names;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub enum TextChange {
    Create(TextObject),
    Alter(TextObject),
    Drop { kind: TextKind, ids: Vec<u32>, cascade: bool },
}

impl TextChange {
    pub(super) fn tag(&self) -> &'static str {
        match self {
            TextChange::Create(it) => it.kind.tags()[0],
            TextChange::Alter(it) => it.kind.tags()[1],
            TextChange::Drop { kind, .. } => kind.tags()[2],
        }
    }
}

impl Change {
    pub(super) async fn change_text_object(&mut self, at: At<'_>, change: TextChange) -> Result<()> {
        match change {
            TextChange::Create(new) => self.create_text_object(new),
            TextChange::Alter(changed) if self.catalog.text_objects.contains_key(&changed.id) => {
                self.put_text_object(changed)
            }
            TextChange::Alter(gone) => Err(crate::system::text_search::undefined(gone.kind, &gone.name)),
            TextChange::Drop { ids, cascade, .. } => self.drop_ids(at, ids, cascade).await,
        }
    }

    /// Errors: 42710, 3F000, 55000.
    pub(super) fn create_text_object(&mut self, new: TextObject) -> Result<()> {
        self.catalog.format.require_v4(new.kind.tags()[0])?;
        if new.kind == TextKind::Collation && crate::system::collations::needs_format_12(&new) {
            self.catalog.format.require(CatalogFormat::V12, "this collation")?;
        }
        self.check_schema(&new.name)?;
        let own = names::last(&new.name);
        if self.catalog.text_objects_of(new.kind).any(|it| it.name == new.name)
            || new.kind == TextKind::Collation && self.catalog.collation(own).is_some()
        {
            return Err(Error::new(
                SqlState::DUPLICATE_OBJECT,
                format!("{} \"{own}\" already exists", new.kind.words()),
            ));
        }
        let (id, owner) = (self.next_id()?, self.catalog.viewer.current);
        self.catalog.access.update(id, |it| it.owner = owner);
        self.put_text_object(TextObject { id, ..new })
    }

    pub(super) fn put_text_object(&mut self, object: TextObject) -> Result<()> {
        self.txn.put(TYPES, &object.id.to_be_bytes(), &codec::encode_text_object(&object))?;
        self.catalog.text_objects.insert(object.id, Arc::new(object));
        Ok(())
    }
}
