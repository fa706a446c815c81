//! `LIKE source` in CREATE TABLE: the columns, and what INCLUDING names, of a table, a view or a composite type.

use crate::bind::definitions::DdlBinder;
use crate::bind::definitions::ddl::{first_free, free_name};
use crate::bind::expressions::names::index_column;
use crate::ddl::{NewIndex, NewTable};
use orrery_base::{Error, Result};
use orrery_parse::ast::{
    ColumnDef, Constraint, ConstraintKind, CreateTable, IdentityDef, Like, Name, NamedType, SequenceOptions,
    UniqueKey,
};
use orrery_types::catalog::Definition;
use orrery_types::catalog::declared::DeclaredColumn;
use orrery_types::catalog::options::StorageOptions;
use orrery_types::catalog::{
    Column, Commented, CommentedPart, Index, IndexColumn, Sequence, Table, UserTypeKind,
};
use orrery_types::names;

fn includes(like: &Like, what: &str) -> bool {
    like.including.iter().any(|it| it == what)
}

impl DdlBinder<'_, '_> {
    /// The statement with the columns and constraints of its LIKE clauses written out. Errors: 42P01, 42501.
    pub(crate) fn without_likes(&self, create: &CreateTable) -> Result<CreateTable> {
        let mut create = create.clone();
        let mut added = 0;
        for like in std::mem::take(&mut create.likes) {
            let mut columns = Vec::new();
            for (_, column) in self.source_columns(&like.table)?.1 {
                columns.push(self.column_like(&column, &like)?);
            }
            let (place, count) = (like.place + added, columns.len());
            create.columns.splice(place..place, columns);
            added += count;
            if let Some(table) = self.catalog.table(&self.names.stored(&like.table.text)) {
                // The snapshot's constraints and indexes may name a column that is withheld.
                let lacks_column = count < table.visible().count();
                if lacks_column && (includes(&like, "constraints") || includes(&like, "indexes")) {
                    return Err(self.catalog.outdated(table.id.0));
                }
                create.constraints.extend(constraints(table, &like)?);
            }
        }
        Ok(create)
    }

    /// The id of what LIKE names, and its columns with their ordinals.
    fn source_columns(&self, name: &Name) -> Result<(u32, Vec<(usize, Column)>)> {
        let stored = self.names.stored(&name.text);
        if let Some(view) = self.catalog.view(&stored) {
            self.names.access.require_usage(&stored)?;
            self.names.access.require_read(view.id)?;
            return Ok((
                view.id,
                view.columns.iter().map(|it| Column::new(&it.name, it.ty)).enumerate().collect(),
            ));
        }
        if let Some(ty) = self.catalog.user_type(&stored)
            && let UserTypeKind::Composite(fields) = &ty.kind
        {
            self.names.access.require_usage(&stored)?;
            let columns =
                fields.iter().map(|(name, ty, domain)| Column { domain: *domain, ..Column::new(name, *ty) });
            return Ok((ty.id, columns.enumerate().collect()));
        }
        let table = self.names.table(name)?;
        self.names.access.require_read(table.id.0)?;
        Ok((
            table.id.0,
            self.catalog
                .access
                .shown_columns(&table)
                .map(|(ordinal, column)| (ordinal, column.clone()))
                .collect(),
        ))
    }

    /// Adds what has no words in CREATE TABLE: indexes that are no constraints, and comments.
    pub(crate) fn finish_like(&self, new: &mut NewTable, like: &Like) -> Result<()> {
        let (object, columns) = self.source_columns(&like.table)?;
        let place = |name: &str| new.columns.iter().position(|it| !it.hidden && it.name == name);
        let mut parts: Vec<(CommentedPart, CommentedPart)> = columns
            .iter()
            .filter_map(|(ordinal, it)| {
                Some((CommentedPart::Column(*ordinal), CommentedPart::Column(place(&it.name)?)))
            })
            .collect();
        if let Some(table) = self.catalog.table_by_id(object) {
            for check in table.checks.iter().filter(|_| includes(like, "constraints")) {
                let copy = new.checks.iter().find(|it| names::last(&it.name) == names::last(&check.name));
                let part = |name: &String| CommentedPart::Constraint(name.clone());
                parts.extend(copy.map(|copy| (part(&check.name), part(&copy.name))));
            }
            if includes(like, "indexes") {
                self.copy_indexes(new, table, &mut parts)?;
            }
        }
        for (part, copy) in parts.into_iter().filter(|_| includes(like, "comments")) {
            new.comments.extend(
                self.catalog.comments.get(&Commented { object, part }).map(|text| (copy, text.clone())),
            );
        }
        Ok(())
    }

    /// `parts` gets each index with its copy.
    fn copy_indexes(
        &self,
        new: &mut NewTable,
        table: &Table,
        parts: &mut Vec<(CommentedPart, CommentedPart)>,
    ) -> Result<()> {
        let mut pair = |old: &str, new: &str| {
            parts.push((CommentedPart::Index(old.into()), CommentedPart::Index(new.into())))
        };
        for index in table.indexes.iter().filter(|it| !(it.is_automatic() || it.is_constraint && it.is_key()))
        {
            let copy = self.index_like(new, table, index)?;
            pair(&index.name, &copy.name);
            new.indexes.push(copy);
        }
        for placeholder in &table.placeholder_indexes {
            let parsed = orrery_parse::placeholder_index(&placeholder.text).unwrap_or_default();
            let words: Vec<&str> = parsed.columns().map(|name| name.text.as_str()).collect();
            let name = self.index_name(new, "idx", if words.is_empty() { &["expr"] } else { &words });
            pair(&placeholder.name, &name);
            let plain = NewIndex::plain(name, Vec::new(), false, false);
            new.placeholders.push(NewIndex {
                placeholder: Some(placeholder.text.clone()),
                has_failed: placeholder.has_failed,
                ..plain
            });
        }
        Ok(())
    }

    fn index_like(&self, new: &mut NewTable, table: &Table, index: &Index) -> Result<NewIndex> {
        let mut words: Vec<String> = Vec::new();
        for ordinal in index.columns[..index.key_column_count()]
            .iter()
            .map(|it| it.ordinal)
            .chain(index.include.iter().copied())
        {
            let word = match &table.columns[ordinal] {
                Column { hidden: true, generated: Some(text), .. } => {
                    index_column(&orrery_parse::stored::expression(text)?)
                }
                column => column.name.clone(),
            };
            words.push(first_free(&word, |word| words.iter().any(|it| it == word)));
        }
        let name = self.index_name(
            new,
            if index.is_constraint { "excl" } else { "idx" },
            &words.iter().map(String::as_str).collect::<Vec<_>>(),
        );
        let mut placed = |ordinal: usize| {
            let column = &table.columns[ordinal];
            if column.hidden {
                new.columns.push(column.clone());
                return Ok(new.columns.len() - 1);
            }
            let place = new.columns.iter().position(|it| !it.hidden && it.name == column.name);
            place.ok_or_else(|| Error::internal("LIKE has lost a column"))
        };
        let columns = index.columns.iter().map(|it| Ok(IndexColumn { ordinal: placed(it.ordinal)?, ..*it }));
        let columns = columns.collect::<Result<_>>()?;
        Ok(NewIndex {
            include: index.include.iter().map(|it| placed(*it)).collect::<Result<_>>()?,
            nulls_equal: index.nulls_equal,
            predicate: index.predicate.clone(),
            kind: index.kind.clone(),
            declared: index.declared.clone(),
            timing: if index.is_constraint { index.timing } else { (false, false) },
            ..NewIndex::plain(name, columns, index.unique, index.is_constraint)
        })
    }

    fn index_name(&self, new: &NewTable, suffix: &str, words: &[&str]) -> String {
        let is_own = |name: &str| new.indexes.iter().chain(&new.placeholders).any(|it| it.name == name);
        free_name(&new.name, words, suffix, |name| self.catalog.is_taken(name) || is_own(name))
    }

    fn column_like(&self, column: &Column, like: &Like) -> Result<ColumnDef> {
        let at = like.table.at;
        let parsed = |text: &Option<Definition>, what: &str| {
            let text = text.as_ref().filter(|_| includes(like, what));
            text.map(|text| orrery_parse::stored::expression(text).map(|tree| (String::new(), tree)))
                .transpose()
        };
        let identity = column.identity.filter(|_| includes(like, "identity")).and_then(|it| {
            Some(IdentityDef {
                always: it.always,
                options: options_like(self.catalog.sequences.get(&it.sequence)?),
            })
        });
        let storage = column.declared.storage.clone().filter(|_| includes(like, "storage"));
        let mut definition = ColumnDef {
            name: Name { text: column.name.clone(), at },
            ty: column.assigned().into(),
            not_null: column.refuses_nulls(),
            serial: false,
            null: false,
            default: parsed(&column.default, "defaults")?,
            identity,
            generated: parsed(&column.generated, "generated")?,
            declared: DeclaredColumn { storage, statistics_target: None, ..column.declared.clone() },
        };
        definition.declared.is_virtual &= definition.generated.is_some();
        definition.declared.not_null.unchecked = false;
        definition.declared.not_null.is_redeclared = false;
        if let Some(domain) = column.domain.and_then(|id| self.catalog.types.get(&id)) {
            let text = names::written(self.catalog.schema_name(&domain.name), names::last(&domain.name));
            definition.ty.named = Some(Box::new(NamedType {
                name: Name { text, at },
                modifiers: Vec::new(),
                is_array: self.catalog.is_array_of_domain(column.ty, domain.id),
            }));
        }
        Ok(definition)
    }
}

/// The options of a new sequence that counts as this one did from its start.
fn options_like(sequence: &Sequence) -> SequenceOptions {
    SequenceOptions {
        increment: Some(sequence.increment),
        min: Some(Some(sequence.min)),
        max: Some(Some(sequence.max)),
        start: Some(sequence.start),
        cache: Some(sequence.declared_cache),
        cycle: Some(sequence.cycle),
        ..SequenceOptions::default()
    }
}

fn constraints(table: &Table, like: &Like) -> Result<Vec<Constraint>> {
    let (at, mut all) = (like.table.at, Vec::new());
    let named = |ordinals: &[usize]| {
        ordinals.iter().map(|&it| Name { text: table.columns[it].name.clone(), at }).collect()
    };
    let plain = |kind, options: &StorageOptions| Constraint {
        name: None,
        kind,
        deferrable: (false, false),
        not_valid: false,
        not_enforced: false,
        has_period: false,
        no_inherit: false,
        options: options.clone(),
        at,
    };
    for check in table.checks.iter().filter(|_| includes(like, "constraints")) {
        let kind = ConstraintKind::Check(String::new(), orrery_parse::stored::expression(&check.expression)?);
        let name = Some(Name { text: names::last(&check.name).to_owned(), at });
        all.push(Constraint {
            name,
            no_inherit: check.no_inherit,
            not_enforced: check.not_enforced,
            ..plain(kind, &StorageOptions::default())
        });
    }
    if !includes(like, "indexes") {
        return Ok(all);
    }
    if !table.primary_key.is_empty() {
        let kind = ConstraintKind::PrimaryKey(named(&table.primary_key), named(&table.declared.key_include));
        all.push(plain(kind, &table.declared.key_options));
    }
    for index in table.indexes.iter().filter(|it| it.is_constraint && it.is_key()) {
        let columns = named(&table.declared_keys(index));
        let key = UniqueKey { columns, nulls_equal: index.nulls_equal, include: named(&index.include) };
        let kind = if index.declared.is_primary {
            ConstraintKind::PrimaryKey(key.columns, key.include)
        } else {
            ConstraintKind::Unique(key)
        };
        all.push(Constraint {
            deferrable: index.timing,
            has_period: index.declared.has_period,
            ..plain(kind, &index.declared.options)
        });
    }
    Ok(all)
}
