//! How an embedded resource relates to its parent: by a foreign key, a junction table or a function.

use crate::error::Code;
use crate::origins::{Origin, origins};
use crate::relations::{Relation, Schema};
use crate::syntax::Embed;
use orrery_base::Result;
use orrery_types::catalog::{ForeignKey, Function, Table};
use orrery_types::names;
use std::collections::BTreeSet;

/// A view may show the columns of a key several times. Two ways are ambiguous already.
const CHOICE_COUNT_MAX: usize = 16;

pub(crate) enum Join<'a> {
    Direct(Link<'a>),
    /// To a junction table, and on from it.
    Through(Link<'a>, Link<'a>),
    /// A function of the parent's row.
    Computed(&'a Function),
}

/// A foreign key, followed in either direction.
#[derive(Clone)]
pub(crate) struct Link<'a> {
    key: &'a ForeignKey,
    /// The table that has the key.
    pub(crate) owner: &'a Table,
    /// It is followed from the referencing side.
    is_forward: bool,
    /// The referencing and the referenced columns, as the two relations call them.
    columns: [Vec<&'a str>; 2],
    /// The relation that it leads to.
    to: u32,
}

/// A table or view at an end of a link.
struct Side<'a> {
    id: u32,
    origins: Vec<(&'a str, Origin)>,
}

impl<'a> Schema<'a> {
    /// Errors: PGRST200, PGRST201.
    pub(crate) fn join(self, parent: &Relation<'a>, embed: &Embed) -> Result<(Join<'a>, Relation<'a>)> {
        let mut joins = match self.computed(parent, &embed.name) {
            Some(function) => vec![Join::Computed(function)],
            None => parent.row_type.map_or_else(Vec::new, |it| self.joins(&self.side(it), embed)),
        };
        let between = || format!("between '{}' and '{}'", parent.name, embed.name);
        if joins.len() > 1 {
            let choices =
                Vec::from_iter(joins.iter().map(|it| format!("{}!{}", embed.name, names::last(it.name()))));
            let error =
                Code::AmbiguousRelationship.error(format!("there are several relationships {}", between()));
            return Err(error.with_hint(format!("Write one of: {}.", choices.join(", "))));
        }
        let relation = joins.first().and_then(|join| match join {
            Join::Direct(last) | Join::Through(_, last) => self.of_row_type(last.to),
            Join::Computed(function) => self.result_of(function),
        });
        joins.pop().zip(relation).ok_or_else(|| {
            Code::NoRelationship.error(format!("there is no relationship {}", between())).with_hint(
                "It needs a foreign key whose columns both show, or a function that takes the row.",
            )
        })
    }

    fn side(self, id: u32) -> Side<'a> {
        Side { id, origins: origins(self.catalog, id) }
    }

    fn joins(self, parent: &Side<'a>, Embed { name, hint, .. }: &Embed) -> Vec<Join<'a>> {
        let (target, hint) =
            (self.relation(name).ok().and_then(|it| it.row_type).map(|it| self.side(it)), hint.as_deref());
        // For a relation that refers to itself, its name means the children, and the key's name the parent.
        let is_named = |it: &Link<'_>| {
            Some(it.to) == target.as_ref().map(|it| it.id)
                && !(it.to == parent.id && it.is_forward)
                && hint.is_none_or(|hint| it.is_called(hint) || it.columns[1] == [hint])
        };
        let mut joins = Vec::from_iter(
            target.iter().flat_map(|it| self.links(parent, it)).filter(is_named).map(Join::Direct),
        );
        for neighbour in self.neighbours(parent).into_iter().map(|it| self.side(it)) {
            for link in self.links(parent, &neighbour) {
                let is_junction = !link.is_forward && link.to == link.owner.id.0 && link.is_in_primary_key();
                if is_junction && hint.is_none_or(|it| it == names::last(&link.owner.name)) {
                    let onward = target.iter().flat_map(|it| self.links(&neighbour, it));
                    let onward = onward
                        .filter(|it| it.is_forward && it.key.name != link.key.name && it.is_in_primary_key());
                    joins.extend(onward.map(|it| Join::Through(link.clone(), it)));
                }
                let by_key = if link.is_forward {
                    link.is_called(name)
                } else {
                    link.to != parent.id && names::last(&link.key.name) == name
                };
                if by_key && hint.is_none() && !is_named(&link) {
                    joins.push(Join::Direct(link));
                }
            }
        }
        joins
    }

    /// The tables of this schema that a foreign key connects with a side. A view stands for its own tables.
    fn neighbours(self, side: &Side<'_>) -> BTreeSet<u32> {
        let own = side.tables();
        // A partition repeats the keys of its table.
        let tables = self
            .catalog
            .tables
            .values()
            .filter(|it| it.inheritance.bound.is_none() || own.contains(&it.id.0));
        let ends = tables.flat_map(|table| {
            table.foreign_keys.iter().flat_map(|key| [(table.id.0, key.target), (key.target, table.id.0)])
        });
        let is_served = |id: &u32| {
            self.catalog.relation_name(*id).is_some_and(|it| self.catalog.schema_name(it) == self.name)
        };
        ends.filter(|it| own.contains(&it.0))
            .map(|(near, far)| if near == far { side.id } else { far })
            .filter(is_served)
            .collect()
    }

    fn links(self, from: &Side<'a>, to: &Side<'a>) -> Vec<Link<'a>> {
        let mut links = Vec::new();
        for (is_forward, referencing, referenced) in [(true, from, to), (false, to, from)] {
            let tables = referencing.tables().into_iter().filter_map(|it| self.catalog.table_by_id(it));
            for (owner, key) in
                tables.flat_map(|table| table.foreign_keys.iter().map(move |key| (&**table, key)))
            {
                for theirs in referenced.names_of(key.target, &key.target_columns) {
                    let link =
                        |own| Link { key, owner, is_forward, columns: [own, theirs.clone()], to: to.id };
                    links.extend(referencing.names_of(owner.id.0, &key.columns).into_iter().map(link));
                }
            }
        }
        links
    }
}

impl<'a> Side<'a> {
    fn tables(&self) -> BTreeSet<u32> {
        self.origins.iter().map(|it| it.1.0).collect()
    }

    /// The ways in which it shows all of these columns.
    fn names_of(&self, table: u32, ordinals: &[usize]) -> Vec<Vec<&'a str>> {
        ordinals.iter().fold(vec![Vec::new()], |ways, ordinal| {
            let shown = self.origins.iter().filter(|it| it.1 == (table, *ordinal));
            shown
                .flat_map(|it| ways.iter().map(|way| [&way[..], &[it.0]].concat()))
                .take(CHOICE_COUNT_MAX)
                .collect()
        })
    }
}

impl<'a> Link<'a> {
    /// The columns that are equal: the near relation's, and the far one's.
    pub(crate) fn pairs(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        let side = |is_referenced| self.columns[usize::from(is_referenced)].iter().copied();
        side(!self.is_forward).zip(side(self.is_forward))
    }

    /// By its constraint, or by its only referencing column.
    fn is_called(&self, name: &str) -> bool {
        names::last(&self.key.name) == name || self.columns[0] == [name]
    }

    fn is_in_primary_key(&self) -> bool {
        self.key.columns.iter().all(|it| self.owner.primary_key.contains(it))
    }
}

impl Join<'_> {
    pub(crate) fn is_to_one(&self) -> bool {
        match self {
            Join::Direct(Link { is_forward, key, owner, .. }) => {
                let unique = owner.indexes.iter().filter(|it| it.unique && it.is_constraint);
                let mut keys = unique
                    .map(|it| it.columns.iter().map(|it| it.ordinal).collect())
                    .chain([owner.primary_key.clone()]);
                *is_forward
                    || keys.any(|it| !it.is_empty() && it.iter().all(|column| key.columns.contains(column)))
            }
            Join::Through(..) => false,
            // PostgREST takes `ROWS 1` as the promise of one row at most.
            Join::Computed(function) => !function.is_set || function.hints.rows == 1.0,
        }
    }

    fn name(&self) -> &str {
        match self {
            Join::Direct(link) => &link.key.name,
            Join::Through(link, _) => &link.owner.name,
            Join::Computed(function) => &function.name,
        }
    }
}
