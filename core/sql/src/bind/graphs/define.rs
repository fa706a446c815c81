//! CREATE, ALTER and DROP PROPERTY GRAPH.

use super::model::{Element, End, Graph, Label};
use super::{syntax, view};
use crate::bind::binder::BindContext;
use crate::bind::definitions::DdlBinder;
use crate::bind::queries::scope::no_column;
use crate::ddl::Ddl;
use crate::system::collations::language_tag;
use orrery_base::{Error, Result, SqlState};
use orrery_parse::ast::{
    AlterView, CreateView, EdgeEnd, ElementTable, Expr, ExprKind, GraphChange, GraphStatement, LabelChange,
    LabelDefinition, Name, Properties, SetExpr, ViewSecurity,
};
use orrery_parse::walk::{Node, walk};
use orrery_plan::logical::ColumnId;
use orrery_plan::{Field, RELATION_COUNT_MAX};
use orrery_types::SqlType;
use orrery_types::catalog::declared::collate_clause;
use orrery_types::catalog::{View, is_temporary};
use orrery_types::names;
use std::collections::{BTreeMap, BTreeSet};

/// The graph's view must stay within the relations of one query.
const ELEMENT_COUNT_MAX: usize = 100;
const _: () = assert!(ELEMENT_COUNT_MAX < RELATION_COUNT_MAX);

impl DdlBinder<'_, '_> {
    /// Errors: 42P17 for a graph that contradicts itself; 42704, 42710, 2BP01, 54000; those of a view.
    pub(crate) fn graph_statement(&mut self, statement: &GraphStatement) -> Result<Ddl> {
        let is_there = |name: &Name| self.catalog.is_taken(&self.names.stored(&name.text));
        let skipped = |name: &Name| {
            Ok(Ddl::Nothing(format!(
                "property graph \"{}\" does not exist, skipping",
                names::shown(&name.text)
            )))
        };
        match statement {
            GraphStatement::Create { name, temporary, or_replace, elements } => {
                if *or_replace && is_there(name) {
                    self.binder.graph(name)?;
                }
                let mut graph = Graph::default();
                self.add_elements(&mut graph, elements)?;
                self.check_graph(&graph)?;
                self.create_view(&CreateView {
                    name: name.clone(),
                    temporary: *temporary,
                    or_replace: *or_replace,
                    columns: Vec::new(),
                    query: view::encode(&graph),
                    text: String::new(),
                    check_option: None,
                    security: ViewSecurity::default(),
                })
            }
            GraphStatement::Alter { name, if_exists: true, .. } if !is_there(name) => skipped(name),
            GraphStatement::Alter { name, change, .. } => self.alter_graph(name, change),
            GraphStatement::Drop { names, if_exists: true, .. } if !names.iter().any(is_there) => {
                skipped(&names[0])
            }
            GraphStatement::Drop { names, if_exists, cascade } => {
                names
                    .iter()
                    .filter(|it| !if_exists || is_there(it))
                    .try_for_each(|it| self.binder.graph(it).map(drop))?;
                self.drop_view(names, *if_exists, *cascade)
            }
        }
    }

    fn alter_graph(&mut self, name: &Name, change: &GraphChange) -> Result<Ddl> {
        let (old, mut graph) = self.binder.graph(name)?;
        self.catalog.require_owner(old.id)?;
        match change {
            GraphChange::Name(change) => {
                return self.alter_view(&AlterView {
                    name: name.clone(),
                    if_exists: false,
                    change: change.clone(),
                });
            }
            GraphChange::AddElements(elements) => self.add_elements(&mut graph, elements)?,
            GraphChange::DropElements { names, are_edges, cascade } => {
                names.iter().try_for_each(|it| drop_element(&mut graph, it, *are_edges, *cascade))?;
            }
            GraphChange::Element { name, is_edge, change } => {
                let index = find_element(&graph, name, *is_edge)?;
                self.change_labels(&mut graph.elements[index], change)?;
            }
        }
        self.check_graph(&graph)?;
        let query = self.binder.resolve_query(&view::encode(&graph))?;
        if self.uses_temporary(&query) && !is_temporary(&old.name) {
            return Err(invalid("a permanent property graph cannot have a temporary table".to_owned()));
        }
        Ok(Ddl::AlterView(
            View { depends: query.objects(), query, ..(*old).clone() },
            ViewSecurity::default(),
        ))
    }

    fn add_elements(&self, graph: &mut Graph, tables: &[ElementTable]) -> Result<()> {
        if graph.elements.len() + tables.len() > ELEMENT_COUNT_MAX {
            return Err(Error::new(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!("a property graph can have at most {ELEMENT_COUNT_MAX} tables"),
            ));
        }
        for ElementTable { table, name, key, ends, labels } in tables {
            if graph.elements.iter().any(|it| it.name == name.text) {
                return Err(duplicate("element table", name));
            }
            let stored = self.names.stored(&table.text);
            self.names.access.require_usage(&stored)?;
            let (relation, primary_key) = match self.catalog.view(&stored) {
                Some(view) => (view.id, Vec::new()),
                None => self
                    .names
                    .table(table)
                    .map(|it| (it.id.0, self.column_names(it.id.0, &it.primary_key)))?,
            };
            let mut element = Element { name: name.text.clone(), relation, ..Element::default() };
            element.key = self.add_columns(&mut element, if key.is_empty() { &primary_key } else { key })?;
            if element.key.is_empty() {
                return Err(invalid(format!(
                    "element table \"{}\" needs a KEY clause or a primary key",
                    name.text
                ))
                .at(name.at));
            }
            if let Some([source, destination]) = ends {
                element.ends = Some([
                    self.edge_end(graph, &mut element, source)?,
                    self.edge_end(graph, &mut element, destination)?,
                ]);
            }
            labels.iter().try_for_each(|it| self.add_label(&mut element, it))?;
            graph.elements.push(element);
        }
        Ok(())
    }

    fn column_names(&self, relation: u32, ordinals: &[usize]) -> Vec<Name> {
        ordinals
            .iter()
            .filter_map(|it| self.catalog.attribute_name(relation, *it as u32))
            .map(syntax::name)
            .collect()
    }

    /// Returns their places.
    fn add_columns(&self, element: &mut Element, columns: &[Name]) -> Result<Vec<usize>> {
        let attributes = self.catalog.attributes(element.relation);
        let add = |column: &Name| {
            let &(place, _) =
                attributes.iter().find(|it| it.1 == column.text).ok_or_else(|| no_column(None, column))?;
            let reference = orrery_types::catalog::Ref::Attribute { of: element.relation, place }.name();
            let known = element
                .values
                .iter()
                .position(|it| matches!(&it.kind, ExprKind::Column { name, .. } if name.text == reference));
            element.values.extend(known.is_none().then(|| syntax::column(&element.name, &reference)));
            Ok(known.unwrap_or(element.values.len() - 1))
        };
        columns.iter().map(add).collect()
    }

    fn edge_end(&self, graph: &mut Graph, edge: &mut Element, end: &EdgeEnd) -> Result<End> {
        let index = find_element(graph, &end.vertex, false)?;
        let (vertex, at) = (&mut graph.elements[index], end.vertex.at);
        let (mut columns, mut referenced) = (end.columns.clone(), end.referenced.clone());
        if columns.is_empty() {
            let keys = self.catalog.table_by_id(edge.relation).into_iter().flat_map(|it| &it.foreign_keys);
            let [key] = Vec::from_iter(keys.filter(|it| it.target == vertex.relation))[..] else {
                let message = format!(
                    "edge table \"{}\" needs a KEY clause, or exactly one foreign key to \"{}\"",
                    edge.name, vertex.name
                );
                return Err(invalid(message).at(at));
            };
            (columns, referenced) = (
                self.column_names(edge.relation, &key.columns),
                self.column_names(key.target, &key.target_columns),
            );
        } else if columns.len() != referenced.len() {
            return Err(invalid("the numbers of referencing and referenced columns differ".to_owned()).at(at));
        }
        let pairs = Vec::from_iter(
            self.add_columns(edge, &columns)?.into_iter().zip(self.add_columns(vertex, &referenced)?),
        );
        let equalities = pairs
            .iter()
            .map(|it| syntax::binary(edge.values[it.0].clone(), "=", vertex.values[it.1].clone()));
        self.types_of(syntax::select(Vec::new(), vec![edge.table(), vertex.table()], equalities.collect()))
            .map_err(|it| it.moved_to(Some(at)))?;
        Ok(End { vertex: vertex.name.clone(), pairs })
    }

    fn change_labels(&self, element: &mut Element, change: &LabelChange) -> Result<()> {
        let find = |name: &Name| {
            element.labels.iter().position(|it| it.name == name.text).ok_or_else(|| undefined("label", name))
        };
        match change {
            LabelChange::Add(labels) => return labels.iter().try_for_each(|it| self.add_label(element, it)),
            LabelChange::AddProperties(it) => {
                return find(&it.name).and_then(|label| self.add_properties(element, label, &it.properties));
            }
            LabelChange::Drop(name) => drop(element.labels.remove(find(name)?)),
            LabelChange::DropProperties(label, dropped) => {
                let label = find(label)?;
                let properties = &mut element.labels[label].properties;
                for name in dropped {
                    properties.remove(
                        properties
                            .iter()
                            .position(|it| it.0 == name.text)
                            .ok_or_else(|| undefined("property", name))?,
                    );
                }
            }
        }
        if element.labels.is_empty() {
            Err(invalid(format!("element table \"{}\" must keep a label", element.name)))
        } else {
            Ok(())
        }
    }

    fn add_label(
        &self,
        element: &mut Element,
        LabelDefinition { name, properties }: &LabelDefinition,
    ) -> Result<()> {
        if element.labels.iter().any(|it| it.name == name.text) {
            return Err(duplicate("label", name));
        }
        element.labels.push(Label { name: name.text.clone(), properties: Vec::new() });
        self.add_properties(element, element.labels.len() - 1, properties)
    }

    fn add_properties(&self, element: &mut Element, label: usize, properties: &Properties) -> Result<()> {
        let added: Vec<(Name, usize)> = match properties {
            Properties::AllColumnsExcept(left_out) => {
                self.add_columns(element, left_out)?;
                let all = self.catalog.attributes(element.relation).into_iter().map(|it| syntax::name(it.1));
                let columns =
                    Vec::from_iter(all.filter(|column| left_out.iter().all(|it| it.text != column.text)));
                columns.iter().cloned().zip(self.add_columns(element, &columns)?).collect()
            }
            Properties::List(list) => list
                .iter()
                .map(|it| Ok((it.0.clone(), self.add_value(element, it.1.clone())?)))
                .collect::<Result<_>>()?,
        };
        for (name, place) in added {
            let first = element.property(&name.text).unwrap_or(place);
            let resolved = |it: usize| {
                let value = vec![(name.text.clone(), element.values[it].clone())];
                self.binder.resolve_query(&syntax::query(
                    Vec::new(),
                    syntax::select(value, vec![element.table()], Vec::new()),
                ))
            };
            if element.labels[label].properties.iter().any(|it| it.0 == name.text) {
                return Err(duplicate("property", &name));
            } else if first != place && resolved(first)? != resolved(place)? {
                return Err(invalid(format!(
                    "property \"{}\" of \"{}\" has two different values",
                    name.text, element.name
                ))
                .at(name.at));
            }
            element.labels[label].properties.push((name.text, first));
        }
        Ok(())
    }

    /// Returns its place.
    fn add_value(&self, element: &mut Element, mut value: Expr) -> Result<usize> {
        let (table, mut has_subquery) =
            (self.catalog.relation_name(element.relation).map(names::last), false);
        walk(Node::Expr(&mut value), &mut |node| match node {
            Node::Expr(Expr { kind: ExprKind::Column { table: Some(it), .. }, .. })
                if Some(&*it.text) == table =>
            {
                it.text.clone_from(&element.name)
            }
            Node::Query(_) => has_subquery = true,
            _ => {}
        });
        if has_subquery {
            return Err(Error::unsupported("a subquery in a property").at(value.at));
        }
        // As a condition, it can have no aggregate, window or set-returning function.
        let condition = syntax::node(ExprKind::IsNull { input: Box::new(value.clone()), negated: false });
        self.types_of(syntax::select(Vec::new(), vec![element.table()], vec![condition]))?;
        element.values.push(value);
        Ok(element.values.len() - 1)
    }

    /// A label has the same properties in all tables, and a property the same type and collation.
    fn check_graph(&self, graph: &Graph) -> Result<()> {
        let (mut labels, mut types) = (BTreeMap::new(), BTreeMap::new());
        for (index, element) in graph.elements.iter().enumerate() {
            for Label { name, properties } in &element.labels {
                let own = BTreeSet::from_iter(properties.iter().map(|it| &it.0));
                if *labels.entry(name).or_insert_with(|| own.clone()) != own {
                    return Err(invalid(format!(
                        "label \"{name}\" must have the same properties in all its tables"
                    )));
                }
            }
            let own = self.types_of(graph.rows(index, element.properties().map(|it| it.1)))?;
            for ((name, _), ty) in element.properties().zip(own) {
                let first = types.entry(name).or_insert_with(|| ty.clone());
                if *first != ty {
                    let [first, second] =
                        [&*first, &ty].map(|it| it.0.name() + &collate_clause(it.1.as_deref()));
                    return Err(invalid(format!("property \"{name}\" has the types {first} and {second}"))
                        .with_hint("Cast or rename one of them in a PROPERTIES clause."));
                }
            }
        }
        Ok(())
    }

    /// Binds a query apart from the statement. Returns its columns' types, and those collations that do not order by bytes.
    fn types_of(&self, body: SetExpr) -> Result<Vec<(SqlType, Option<String>)>> {
        let mut context: BindContext<'_> = self.binder.recording(&Default::default());
        let mut binder = context.binder();
        let query = binder.query(&syntax::query(Vec::new(), body))?;
        let describe = |(field, id): (&Field, &ColumnId)| {
            let collation = binder.collation_name(&binder.column_expr(*id))?;
            Ok((field.ty, collation.filter(|it| !matches!(language_tag(self.catalog, it), Ok(None)))))
        };
        query.fields.iter().zip(&query.output).map(describe).collect()
    }
}

fn find_element(graph: &Graph, name: &Name, is_edge: bool) -> Result<usize> {
    graph
        .find(&name.text, is_edge)
        .ok_or_else(|| undefined(if is_edge { "edge table" } else { "vertex table" }, name))
}

fn drop_element(graph: &mut Graph, name: &Name, is_edge: bool, cascade: bool) -> Result<()> {
    graph.elements.remove(find_element(graph, name, is_edge)?);
    let depends = |it: &Element| it.ends.iter().flatten().any(|end| end.vertex == name.text);
    if let Some(edge) = graph.elements.iter().find(|it| !cascade && depends(it)) {
        let message = format!(
            "cannot drop vertex table \"{}\" because edge table \"{}\" depends on it",
            name.text, edge.name
        );
        return Err(Error::new(SqlState::DEPENDENT_OBJECTS_STILL_EXIST, message)
            .with_hint("Use CASCADE to drop its edge tables too."));
    }
    graph.elements.retain(|it| !depends(it));
    Ok(())
}

fn invalid(message: String) -> Error {
    Error::new(SqlState::INVALID_OBJECT_DEFINITION, message)
}

fn duplicate(what: &str, name: &Name) -> Error {
    Error::new(SqlState::DUPLICATE_OBJECT, format!("{what} \"{}\" is defined more than once", name.text))
        .at(name.at)
}

fn undefined(what: &str, name: &Name) -> Error {
    Error::new(SqlState::UNDEFINED_OBJECT, format!("{what} \"{}\" does not exist", name.text)).at(name.at)
}
