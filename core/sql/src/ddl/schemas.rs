//! Schemas as catalog rows.
//!
//! A stored name holds its schema's id, so a new name for a schema changes nothing in it. But `public` has no id: renaming it, or
//! another schema to it, moves every object.

use super::alter::At;
use super::change::Change;
use super::{SCHEMAS, SchemaChange, codec, extension_users};
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::Name;
use orrery_types::catalog::access::{ObjectKind, PUBLIC_SCHEMA, schema_id};
use orrery_types::catalog::declared::Extension;
use orrery_types::catalog::text_objects::TextObject;
use orrery_types::catalog::{Commented, CommentedPart, Function, Node, Sequence, UserType, View, hypertable};
use orrery_types::names;

impl Change {
    pub(super) async fn change_schema(&mut self, at: At<'_>, change: SchemaChange) -> Result<()> {
        match change {
            SchemaChange::Create(name, owner) => {
                let id = self.add_schema(name)?;
                self.give(id, ObjectKind::Schema, None, owner)
            }
            SchemaChange::Rename(id, name) if id == PUBLIC_SCHEMA || name == "public" => {
                let to = self.add_schema(name)?;
                self.move_schema(id, to)?;
                self.remove_schema(id)
            }
            SchemaChange::Rename(id, name) => {
                self.check_new_schema(&name)?;
                self.check_schema(&names::stored_in(id, ""))?;
                self.put_schema(id, name)
            }
            SchemaChange::Drop { ids, cascade, tables: _ } => self.drop_schemas(at, ids, cascade).await,
        }
    }

    /// Drops schemas with the extensions in them. Errors: 2BP01 without CASCADE.
    async fn drop_schemas(&mut self, at: At<'_>, ids: Vec<u32>, cascade: bool) -> Result<()> {
        let extensions = self.catalog.extensions.values();
        let inside = extensions.filter(|extension| ids.contains(&extension.schema.unwrap_or(PUBLIC_SCHEMA)));
        let mut extensions = Vec::from_iter(inside.map(|extension| extension.name.clone()));
        let mut roots = Vec::from_iter(ids.into_iter().map(Node::Object));
        if !cascade && let Some(name) = extensions.first() {
            let message = "cannot drop schema because other objects depend on it";
            return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
                .with_detail(format!("extension {name} depends on the schema"))
                .with_hint("Use DROP ... CASCADE to drop the dependent objects too."));
        }
        // What goes with the schema anyway needs no further right.
        let going = self.catalog.cascade(&roots).order;
        // Hypertables in other schemas stay, and their dumps need the extension.
        let stays = |id: u32| !going.contains(&Node::Object(id));
        if self.catalog.hypertables().any(|table| stays(table.id.0)) {
            extensions.retain(|name| name != hypertable::EXTENSION);
        }
        for name in &extensions {
            let users = extension_users::dropped_with_schema(&self.catalog, name);
            for user in users
                .into_iter()
                .filter(|user| !going.contains(user) && !going.contains(&Node::Object(user.object())))
            {
                self.catalog.require_owner(user.object())?;
                roots.push(user);
            }
        }
        self.drop_nodes(at, &roots, cascade).await?;
        self.remove_extensions(extensions)
    }

    /// Errors: 3F000 when the schema of a stored name is gone.
    pub(super) fn check_schema(&self, stored: &str) -> Result<()> {
        let is_gone = match schema_id(stored) {
            Some(PUBLIC_SCHEMA) => self.catalog.lacks_public,
            Some(id) => !self.catalog.schemas.contains_key(&id),
            None => false,
        };
        match is_gone {
            true => Err(Error::new(SqlState::UNDEFINED_SCHEMA, "the schema does not exist any more")),
            false => Ok(()),
        }
    }

    fn check_new_schema(&self, name: &str) -> Result<()> {
        if self.catalog.schema(name).is_some() || name == "public" && !self.catalog.lacks_public {
            let message = format!("schema \"{name}\" already exists");
            return Err(Error::new(SqlState::DUPLICATE_SCHEMA, message));
        }
        Ok(())
    }

    fn add_schema(&mut self, name: String) -> Result<u32> {
        self.check_new_schema(&name)?;
        if name == "public" {
            self.catalog.lacks_public = false;
            return self.txn.delete(SCHEMAS, &PUBLIC_SCHEMA.to_be_bytes()).map(|()| PUBLIC_SCHEMA);
        }
        let id = self.next_id()?;
        self.put_schema(id, name).map(|()| id)
    }

    fn put_schema(&mut self, id: u32, name: String) -> Result<()> {
        self.txn.put(SCHEMAS, &id.to_be_bytes(), &codec::encode_schema(id, &name))?;
        self.catalog.schemas.insert(id, name);
        Ok(())
    }

    /// The schema is empty by now. Errors: 55000 for `public` in a cluster with an older member.
    pub(super) fn remove_schema(&mut self, id: u32) -> Result<()> {
        if id != PUBLIC_SCHEMA {
            self.catalog.schemas.remove(&id);
            return self.txn.delete(SCHEMAS, &id.to_be_bytes());
        }
        self.catalog.format.require_v4("dropping or renaming the schema public")?;
        self.change_comment(&whole(id), None)?;
        self.catalog.lacks_public = true;
        self.catalog.access.objects.remove(&id);
        self.catalog.access.update_roles(|role| role.default_acls.retain(|it| it.schema != Some(id)));
        self.txn.put(SCHEMAS, &id.to_be_bytes(), &codec::encode_schema(id, ""))
    }

    /// Gives the empty schema `to` all that `from` has: its objects, owner, privileges and comment.
    fn move_schema(&mut self, from: u32, to: u32) -> Result<()> {
        let moved = |stored: &str| {
            let own = (schema_id(stored) == Some(from)).then(|| names::last(stored))?;
            Some(if to == PUBLIC_SCHEMA { own.to_owned() } else { names::stored_in(to, own) })
        };
        let old = self.catalog.clone();
        for (table, text) in old.tables.values().filter_map(|it| Some((it, moved(&it.name)?))) {
            self.move_table(table, &Name { text, at: 0 })?;
            self.follow_table(table.id.0)?;
        }
        for (view, name) in old.views.values().filter_map(|it| Some((it, moved(&it.name)?))) {
            self.catalog.views.remove(&view.name);
            self.put_view(View { name, ..(**view).clone() })?;
        }
        for (sequence, name) in old.sequences.values().filter_map(|it| Some((it, moved(it.name.as_ref()?)?)))
        {
            self.put_sequence(Sequence { name: Some(name), ..sequence.clone() })?;
        }
        for (ty, name) in old.types.values().filter_map(|it| Some((it, moved(&it.name)?))) {
            self.put_type(UserType { name, ..(**ty).clone() })?;
        }
        for (object, name) in old.text_objects.values().filter_map(|it| Some((it, moved(&it.name)?))) {
            self.put_text_object(TextObject { name, ..(**object).clone() })?;
        }
        let named = old.functions.values().filter(|function| function.cast().is_none());
        for (function, name) in named.filter_map(|it| Some((it, moved(&it.name)?))) {
            self.put_function(Function { name, ..(**function).clone() })?;
        }
        // The members of extensions have moved with the other types and dictionaries.
        for extension in
            old.extensions.values().filter(|extension| extension.schema.unwrap_or(PUBLIC_SCHEMA) == from)
        {
            self.put_extension(Extension {
                schema: (to != PUBLIC_SCHEMA).then_some(to),
                ..extension.clone()
            })?;
        }
        self.edit_publications_of(from, |it| {
            it.schemas.remove(&from);
            it.schemas.insert(to);
        })?;
        let (owner, acl) = (old.access.of(from).owner, old.access.of(from).acl_of(ObjectKind::Schema));
        self.catalog.access.update(to, |it| (it.owner, it.acl) = (owner, Some(acl)));
        self.catalog.access.update_roles(|role| {
            role.default_acls
                .iter_mut()
                .filter(|it| it.schema == Some(from))
                .for_each(|it| it.schema = Some(to));
        });
        self.change_comment(&whole(to), old.comments.get(&whole(from)).cloned())
    }
}

fn whole(object: u32) -> Commented {
    Commented { object, part: CommentedPart::Whole }
}
