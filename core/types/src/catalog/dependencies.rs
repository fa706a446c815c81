//! What depends on what. DROP, CASCADE, `pg_depend` and the order of an export all read this graph.
//!
//! It is computed from the catalog and never stored, so it cannot be out of date.

use super::access::PUBLIC_SCHEMA;
use super::publications::Publication;
use super::rules::RewriteRule;
use super::text_objects::{DictionaryRef, TextObject};
use super::triggers::{Trigger, TriggerFunction};
use super::{Catalog, Definition, Table, Use, UserTypeKind, ValueType, is_temporary, visible_name};
use super::{Function, Sequence, UserType, View};
use crate::text_backed::{Span, TextBacked};
use crate::{SqlType, names};
use std::collections::{BTreeMap, BTreeSet};

/// Something that can be dropped. The first number is always the id of an object of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    /// A table, view, sequence, type, function or schema.
    Object(u32),
    /// A column by its ordinal, or a composite type's field.
    Column(u32, usize),
    /// A column's default.
    Default(u32, usize),
    /// A check of a table or a domain, by its stored name.
    Check(u32, String),
    ForeignKey(u32, String),
    Index(u32, String),
    Policy(u32, String),
    Trigger(u32, String),
    Rule(u32, String),
    /// A publication's entry for a table or a schema.
    Published(u32, u32),
}

/// `dependent` cannot exist without `on`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dependency {
    pub dependent: Node,
    pub on: Node,
    /// The dependent is dropped without CASCADE.
    pub is_automatic: bool,
}

/// What goes when something is dropped.
#[derive(Debug, Default)]
pub struct Cascade {
    /// All of it, the roots too, dependents before what they depend on. Parts of an object that goes are not listed.
    pub order: Vec<Node>,
    /// The dependencies that need CASCADE.
    pub blocking: Vec<Dependency>,
}

impl Node {
    /// The id of the object that it is, or is a part of.
    pub fn object(&self) -> u32 {
        match self {
            Node::Object(id) | Node::Column(id, _) | Node::Default(id, _) => *id,
            Node::Check(id, _)
            | Node::ForeignKey(id, _)
            | Node::Index(id, _)
            | Node::Policy(id, _)
            | Node::Published(id, _)
            | Node::Rule(id, _)
            | Node::Trigger(id, _) => *id,
        }
    }
}

/// Collects dependencies.
struct Edges<'c>(Vec<Dependency>, &'c Catalog);

impl Edges<'_> {
    fn add(&mut self, dependent: &Node, on: Node, is_automatic: bool) {
        self.0.push(Dependency { dependent: dependent.clone(), on, is_automatic });
    }

    fn on_type(&mut self, dependent: &Node, ty: SqlType, domain: Option<u32>) {
        let own = self.1.type_id(ty.element().unwrap_or(ty));
        if let Some(id) = domain.or(own).filter(|id| Node::Object(*id) != *dependent) {
            self.add(dependent, Node::Object(id), false);
        }
    }

    fn on_schema(&mut self, id: u32, stored: &str) {
        if !is_temporary(stored) {
            let schema = names::schema_of(stored).unwrap_or(PUBLIC_SCHEMA);
            self.add(&Node::Object(id), Node::Object(schema), false);
        }
    }

    /// `row`: the table whose columns it reads, and whether it goes with them automatically.
    fn on_uses(&mut self, dependent: &Node, definition: &Definition, row: Option<(&Table, bool)>) {
        for used in definition.uses() {
            match used {
                Use::Object(id) => self.add(dependent, Node::Object(id), false),
                Use::Attribute { of, place } => self.add(dependent, Node::Column(of, place as usize), false),
                Use::OwnColumn(name) => {
                    if let Some((table, is_automatic)) = row
                        && let Some(ordinal) = table.column(&name)
                    {
                        self.add(dependent, Node::Column(table.id.0, ordinal), is_automatic);
                    }
                }
            }
        }
    }

    fn of_table(&mut self, catalog: &Catalog, table: &Table) {
        self.on_schema(table.id.0, &table.name);
        self.of_definition(catalog, table);
        self.of_policies(catalog, table.id.0);
    }

    fn of_definition(&mut self, catalog: &Catalog, table: &Table) {
        let (id, whole) = (table.id.0, Node::Object(table.id.0));
        for parent in &table.inheritance.parents {
            self.add(&whole, Node::Object(*parent), table.inheritance.bound.is_some());
        }
        for key in table.inheritance.partitioning.iter().flat_map(|it| &it.keys) {
            self.on_uses(&whole, &key.expression, Some((table, false)));
            self.on_collation(&whole, key.collation.as_deref());
        }
        for (ordinal, column) in table.visible() {
            let node = Node::Column(id, ordinal);
            self.on_type(&node, column.ty, column.domain);
            self.on_collation(&node, column.declared.collation.as_deref());
            if let Some(generated) = &column.generated {
                self.on_uses(&node, generated, Some((table, false)));
            }
            if let Some(default) = &column.default {
                self.add(&Node::Default(id, ordinal), node, true);
                self.on_uses(&Node::Default(id, ordinal), default, None);
            }
        }
        for check in &table.checks {
            self.on_uses(&Node::Check(id, check.name.clone()), &check.expression, Some((table, true)));
        }
        for index in &table.indexes {
            let node = Node::Index(id, index.name.clone());
            index.declared.keys.iter().for_each(|it| self.on_collation(&node, it.collation.as_deref()));
            for ordinal in index.columns.iter().map(|it| it.ordinal).chain(index.include.iter().copied()) {
                match &table.columns[ordinal].generated {
                    Some(expression) if table.columns[ordinal].hidden => {
                        self.on_uses(&node, expression, Some((table, true)));
                    }
                    _ => self.add(&node, Node::Column(id, ordinal), true),
                }
            }
        }
        for key in &table.foreign_keys {
            let node = Node::ForeignKey(id, key.name.clone());
            key.columns.iter().for_each(|it| self.add(&node, Node::Column(id, *it), true));
            key.target_columns.iter().for_each(|it| self.add(&node, Node::Column(key.target, *it), false));
            // The referenced key goes with a column that it includes.
            let included =
                catalog.table_by_id(key.target).map_or(&[][..], |it| included(it, &key.target_columns));
            included.iter().for_each(|it| self.add(&node, Node::Column(key.target, *it), false));
        }
    }

    fn of_policies(&mut self, catalog: &Catalog, id: u32) {
        for policy in &catalog.access.of(id).policies {
            let node = Node::Policy(id, policy.name.clone());
            policy.using.iter().chain(&policy.check).for_each(|it| self.on_uses(&node, it, None));
            policy.depends.iter().for_each(|it| self.add(&node, Node::Object(*it), false));
        }
    }

    fn of_trigger(&mut self, id: u32, trigger: &Trigger) {
        let node = Node::Trigger(id, trigger.name.clone());
        self.add(&node, Node::Object(id), true);
        if let TriggerFunction::User(function) = trigger.function {
            self.add(&node, Node::Object(function), false);
        }
        trigger.columns.iter().for_each(|it| self.add(&node, Node::Column(id, *it), false));
        trigger.condition.iter().for_each(|it| self.on_uses(&node, it, None));
    }

    fn of_rule(&mut self, id: u32, rule: &RewriteRule) {
        let node = Node::Rule(id, rule.name.clone());
        self.add(&node, Node::Object(id), true);
        rule.definitions().for_each(|definition| self.on_uses(&node, definition, None));
    }

    fn of_publication(&mut self, publication: &Publication) {
        for member in publication.tables.keys().chain(&publication.schemas) {
            let node = Node::Published(publication.id, *member);
            self.add(&node, Node::Object(*member), true);
            if let Some((listed, table)) = publication.tables.get(member).zip(self.1.table_by_id(*member)) {
                listed
                    .columns
                    .iter()
                    .flatten()
                    .for_each(|it| self.add(&node, Node::Column(*member, *it), false));
                listed.filter.iter().for_each(|it| self.on_uses(&node, it, Some((table, false))));
            }
        }
    }

    fn of_type(&mut self, ty: &UserType) {
        let whole = Node::Object(ty.id);
        self.on_schema(ty.id, &ty.name);
        match &ty.kind {
            UserTypeKind::Backed(TextBacked::Multirange(Span::User(span))) => {
                self.add(&whole, Node::Object(span.id()), true)
            }
            UserTypeKind::Enum(_) | UserTypeKind::Backed(_) | UserTypeKind::Vector(_) => {}
            UserTypeKind::Composite(fields) => {
                for (place, (_, of, domain)) in fields.iter().enumerate() {
                    self.on_type(&Node::Column(ty.id, place), *of, *domain);
                }
            }
            UserTypeKind::Domain(domain) => {
                self.on_type(&whole, domain.base, domain.parent);
                self.on_collation(&whole, domain.collation.as_deref());
                domain.default.iter().for_each(|it| self.on_uses(&whole, it, None));
                for check in &domain.checks {
                    self.on_uses(&Node::Check(ty.id, check.name.clone()), &check.expression, None);
                }
            }
        }
    }

    fn of_text_object(&mut self, object: &TextObject) {
        self.on_schema(object.id, &object.name);
        for dictionary in object.mappings.values().flatten() {
            if let DictionaryRef::User(id) = dictionary {
                self.add(&Node::Object(object.id), Node::Object(*id), false);
            }
        }
    }

    fn on_collation(&mut self, dependent: &Node, name: Option<&str>) {
        if let Some(collation) = name.and_then(|it| self.1.collation(it)) {
            self.add(dependent, Node::Object(collation.id), false);
        }
    }

    fn of_function(&mut self, function: &Function) {
        let whole = Node::Object(function.id);
        match function.cast() {
            Some(cast) => cast.function.iter().for_each(|id| self.add(&whole, Node::Object(*id), false)),
            None => self.on_schema(function.id, &function.name),
        }
        for support in function.support_functions() {
            if let super::SupportFunction::User(id) = support {
                self.add(&whole, Node::Object(*id), false);
            }
        }
        let state = function.aggregate().map(|it| it.state);
        let source = function.cast().map(|cast| cast.source);
        for ty in
            function.parameters.iter().map(|it| it.ty).chain([function.result]).chain(state).chain(source)
        {
            match ty {
                ValueType::Plain(ty) => self.on_type(&whole, ty, None),
                ValueType::Domain(ty, id) => self.on_type(&whole, ty, Some(id)),
                ValueType::Pseudo(_) => {}
            }
        }
        let defaults = function.parameters.iter().filter_map(|it| it.default.as_ref());
        defaults.chain([&function.body]).for_each(|it| self.on_uses(&whole, it, None));
    }

    fn of_view(&mut self, view: &View) {
        let whole = Node::Object(view.id);
        self.on_schema(view.id, &view.name);
        self.on_uses(&whole, &view.query, None);
        view.depends.iter().for_each(|id| self.add(&whole, Node::Object(*id), false));
        view.columns.iter().for_each(|column| self.on_type(&whole, column.ty, None));
    }

    fn of_sequence(&mut self, sequence: &Sequence) {
        let Some(name) = &sequence.name else { return };
        self.on_schema(sequence.id, name);
        if let Some((table, ordinal)) = sequence.owner {
            self.add(&Node::Object(sequence.id), Node::Column(table, ordinal), true);
        }
    }

    /// Of all types, functions and views.
    fn of_others(&mut self, catalog: &Catalog) {
        catalog.rules().for_each(|(id, rule)| self.of_rule(id, rule));
        catalog.triggers().for_each(|(id, it)| self.of_trigger(id, it));
        catalog.publications.values().for_each(|it| self.of_publication(it));
        catalog.types.values().for_each(|it| self.of_type(it));
        catalog.text_objects.values().for_each(|it| self.of_text_object(it));
        catalog.functions.values().for_each(|it| self.of_function(it));
        catalog.views.values().chain(catalog.materialized.values()).for_each(|it| self.of_view(it));
    }

    fn sorted(mut self) -> Vec<Dependency> {
        self.0.sort();
        self.0.dedup();
        self.0
    }
}

/// The INCLUDE columns of the key that a foreign key to these columns uses.
fn included<'t>(table: &'t Table, columns: &[usize]) -> &'t [usize] {
    let is_key = |key: Vec<usize>| key.len() == columns.len() && key.iter().all(|it| columns.contains(it));
    if is_key(table.primary_key.clone()) {
        return &table.declared.key_include;
    }
    let mut unique = table.indexes.iter().filter(|it| it.unique);
    unique.find(|it| is_key(it.columns.iter().map(|it| it.ordinal).collect())).map_or(&[], |it| &it.include)
}

impl Catalog {
    /// The whole graph, sorted, each dependency once.
    pub fn dependencies(&self) -> Vec<Dependency> {
        let mut edges = Edges(Vec::new(), self);
        self.tables.values().for_each(|table| edges.of_table(self, table));
        edges.of_others(self);
        self.sequences.values().for_each(|it| edges.of_sequence(it));
        edges.sorted()
    }

    /// The dependencies of one object and of its parts, sorted.
    pub fn dependencies_of(&self, id: u32) -> Vec<Dependency> {
        let mut edges = Edges(Vec::new(), self);
        self.table_by_id(id).into_iter().for_each(|it| edges.of_table(self, it));
        self.publications.get(&id).into_iter().for_each(|it| edges.of_publication(it));
        self.types.get(&id).into_iter().for_each(|it| edges.of_type(it));
        self.text_objects.get(&id).into_iter().for_each(|it| edges.of_text_object(it));
        self.access
            .of(id)
            .triggers
            .iter()
            .filter(|_| self.relation_name(id).is_some())
            .for_each(|it| edges.of_trigger(id, it));
        self.access
            .of(id)
            .rules
            .iter()
            .filter(|_| self.relation_name(id).is_some())
            .for_each(|rule| edges.of_rule(id, rule));
        self.functions.get(&id).into_iter().for_each(|it| edges.of_function(it));
        self.view_by_id(id).into_iter().for_each(|it| edges.of_view(it));
        self.sequences.get(&id).into_iter().for_each(|it| edges.of_sequence(it));
        edges.sorted()
    }

    /// The other objects that a table's own row refers to.
    pub(super) fn used_by_table(&self, table: &Table) -> Vec<u32> {
        let mut edges = Edges(Vec::new(), self);
        edges.of_definition(self, table);
        edges.0.iter().map(|it| it.on.object()).filter(|id| *id != table.id.0).collect()
    }

    /// A part of the graph, sorted, that has every dependency on what goes with `roots`. It visits no unrelated table.
    pub fn dependencies_around(&self, roots: &[Node]) -> Vec<Dependency> {
        let mut next: Vec<u32> = roots.iter().map(Node::object).collect();
        if next.iter().any(|id| *id == PUBLIC_SCHEMA || self.schemas.contains_key(id)) {
            return self.dependencies();
        }
        let mut edges = Edges(Vec::new(), self);
        edges.of_others(self);
        let with_policies = self
            .access
            .objects
            .iter()
            .filter(|(id, it)| !it.policies.is_empty() && self.table_by_id(**id).is_some());
        with_policies.for_each(|(id, _)| edges.of_policies(self, *id));
        let others = BTreeSet::from_iter(edges.0.iter().map(|it| (it.on.object(), it.dependent.object())));
        let mut seen = BTreeSet::new();
        while let Some(id) = next.pop() {
            if seen.insert(id) {
                self.table_by_id(id).into_iter().for_each(|it| edges.of_definition(self, it));
                self.sequences.get(&id).into_iter().for_each(|it| edges.of_sequence(it));
                next.extend(self.users_of(id).chain(others.range((id, 0)..=(id, u32::MAX)).map(|it| it.1)));
            }
        }
        let found = edges.sorted();
        debug_assert!(
            self.dependencies()
                .iter()
                .all(|it| !seen.contains(&it.on.object()) || found.binary_search(it).is_ok()),
            "the lookups know every user of an object"
        );
        found
    }

    /// What goes with `roots`.
    pub fn cascade(&self, roots: &[Node]) -> Cascade {
        let all = self.dependencies_around(roots);
        let mut by_object: BTreeMap<u32, Vec<&Dependency>> = BTreeMap::new();
        all.iter().for_each(|it| by_object.entry(it.on.object()).or_default().push(it));
        // What depends on a column depends on its table.
        let dependents = |node: &Node| -> Vec<&Dependency> {
            let near = by_object.get(&node.object()).into_iter().flatten().copied();
            near.filter(|it| it.on == *node || matches!(node, Node::Object(_))).collect()
        };
        let (mut seen, mut order, mut followed) = (BTreeSet::new(), Vec::new(), Vec::new());
        // Depth first with a stack of its own: chains of views are as long as users make them.
        let mut stack: Vec<(&Node, bool)> = roots.iter().rev().map(|it| (it, false)).collect();
        while let Some((node, is_done)) = stack.pop() {
            if is_done {
                order.push(node.clone());
            } else if seen.insert(node) {
                stack.push((node, true));
                let found = dependents(node);
                stack.extend(found.iter().rev().map(|it| (&it.dependent, false)));
                followed.extend(found.into_iter().map(|it| (it, node)));
            }
        }
        let is_whole =
            |node: &Node| matches!(node, Node::Object(_)) || !seen.contains(&Node::Object(node.object()));
        let mut excused: BTreeSet<&Node> = roots.iter().collect();
        excused.extend(followed.iter().filter(|it| it.0.is_automatic).map(|it| &it.0.dependent));
        let mut blocking = Vec::new();
        for (dependency, on) in followed {
            if is_whole(&dependency.dependent) && excused.insert(&dependency.dependent) {
                blocking.push(Dependency { on: on.clone(), ..dependency.clone() });
            }
        }
        order.retain(is_whole);
        Cascade { order, blocking }
    }

    /// As PostgreSQL's messages call it.
    pub fn describe_node(&self, node: &Node) -> String {
        let id = node.object();
        let column = |place: &usize| self.attribute_name(id, *place as u32).unwrap_or_default();
        let whole = || self.describe_object(id);
        match node {
            Node::Object(_) => whole(),
            Node::Column(_, place) if self.types.contains_key(&id) => {
                format!("column {} of composite {}", column(place), whole())
            }
            Node::Column(_, place) => format!("column {} of {}", column(place), whole()),
            Node::Default(_, place) => format!("default value for column {} of {}", column(place), whole()),
            Node::Check(_, name) if self.types.contains_key(&id) => format!("constraint {name}"),
            Node::Check(_, name) | Node::ForeignKey(_, name) => {
                format!("constraint {} on {}", names::last(name), whole())
            }
            Node::Index(_, name) => format!("index {}", visible_name(self, name)),
            Node::Rule(_, name) => format!("rule {name} on {}", whole()),
            Node::Trigger(_, name) => format!("trigger {name} on {}", whole()),
            Node::Published(_, member) => {
                format!("publication of {} in {}", self.describe_object(*member), whole())
            }
            Node::Policy(_, name) => format!("policy {name} on {}", whole()),
        }
    }

    fn describe_object(&self, id: u32) -> String {
        if let Some(function) = self.functions.get(&id) {
            if let Some(cast) = function.cast() {
                return self.describe_cast(cast.source, cast.target);
            }
            let word = if function.is_operator() { "operator" } else { "function" };
            return format!("{word} {}", self.signature(function));
        }
        let Some(stored) = self.name_by_id(id) else {
            return format!("schema {}", self.schemas.get(&id).map_or("public", String::as_str));
        };
        let word = match () {
            () if self.publications.contains_key(&id) => return format!("publication {stored}"),
            () if self.types.contains_key(&id) => "type",
            () if self.sequences.contains_key(&id) => "sequence",
            () if self.materialized.contains_key(&id) => "materialized view",
            () if self.views.contains_key(stored) => "view",
            () => self.text_objects.get(&id).map_or("table", |it| it.kind.words()),
        };
        format!("{word} {}", visible_name(self, stored))
    }
}
