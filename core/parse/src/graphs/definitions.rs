//! CREATE, ALTER and DROP PROPERTY GRAPH. Each function begins after those words.

use crate::ast::{
    EdgeEnd, ElementTable, Expr, ExprKind, GraphChange, GraphStatement, LabelChange, LabelDefinition, Name,
    Properties, Statement, ViewChange,
};
use crate::parser::Parser;
use orrery_base::{Error, Result, SqlState};

impl Parser<'_> {
    pub(crate) fn create_graph(&mut self, temporary: bool, or_replace: bool) -> Result<Statement> {
        let (name, mut elements) = (self.table_name()?, Vec::new());
        while let Some(are_edges) = self.accept_element_kind("tables")? {
            elements.extend(self.element_tables(are_edges)?);
        }
        Ok(Statement::Graph(Box::new(GraphStatement::Create { name, temporary, or_replace, elements })))
    }

    pub(crate) fn drop_graph(&mut self) -> Result<Statement> {
        let (if_exists, names) = (self.accept_all(&["if", "exists"])?, self.list(Self::table_name)?);
        Ok(Statement::Graph(Box::new(GraphStatement::Drop {
            names,
            if_exists,
            cascade: self.accept_cascade()?,
        })))
    }

    pub(crate) fn alter_graph(&mut self) -> Result<Statement> {
        let (if_exists, name) = (self.accept_all(&["if", "exists"])?, self.table_name()?);
        let change = if self.accept_all(&["rename", "to"])? {
            GraphChange::Name(ViewChange::RenameTo(self.name()?))
        } else if self.accept_all(&["set", "schema"])? {
            GraphChange::Name(ViewChange::SetSchema(self.name()?))
        } else if self.is_word("add")? {
            let mut elements = Vec::new();
            while self.accept("add")? {
                let are_edges = self.element_kind("tables")?;
                elements.extend(self.element_tables(are_edges)?);
            }
            GraphChange::AddElements(elements)
        } else if self.accept("drop")? {
            let (are_edges, names) = (self.element_kind("tables")?, self.name_list()?);
            GraphChange::DropElements { names, are_edges, cascade: self.accept_cascade()? }
        } else {
            self.expect("alter")?;
            GraphChange::Element {
                is_edge: self.element_kind("table")?,
                name: self.name()?,
                change: self.label_change()?,
            }
        };
        Ok(Statement::Graph(Box::new(GraphStatement::Alter { name, if_exists, change })))
    }

    fn accept_cascade(&mut self) -> Result<bool> {
        Ok(!self.accept("restrict")? && self.accept("cascade")?)
    }

    fn label_change(&mut self) -> Result<LabelChange> {
        let mut added = Vec::new();
        while self.accept_all(&["add", "label"])? {
            added.push(LabelDefinition { name: self.name()?, properties: self.properties()? });
        }
        if !added.is_empty() {
            return Ok(LabelChange::Add(added));
        }
        let change = if self.accept_all(&["drop", "label"])? {
            LabelChange::Drop(self.name()?)
        } else {
            self.expect("alter")?;
            self.expect("label")?;
            let name = self.name()?;
            if self.accept_all(&["add", "properties"])? {
                return Ok(LabelChange::AddProperties(LabelDefinition {
                    name,
                    properties: self.property_list()?,
                }));
            }
            self.expect("drop")?;
            self.expect("properties")?;
            LabelChange::DropProperties(name, self.name_list()?)
        };
        self.accept_cascade().map(|_| change)
    }

    /// Whether the word before `then` means edges.
    fn accept_element_kind(&mut self, then: &str) -> Result<Option<bool>> {
        for (word, is_edge) in [("vertex", false), ("node", false), ("edge", true), ("relationship", true)] {
            if self.accept_all(&[word, then])? {
                return Ok(Some(is_edge));
            }
        }
        Ok(None)
    }

    fn element_kind(&mut self, then: &str) -> Result<bool> {
        let next = self.peek()?;
        self.accept_element_kind(then)?.ok_or_else(|| self.unexpected(next))
    }

    fn element_tables(&mut self, are_edges: bool) -> Result<Vec<ElementTable>> {
        self.expect_punct(b'(')?;
        let tables = self.list(|parser| parser.element_table(are_edges))?;
        self.expect_punct(b')').map(|()| tables)
    }

    fn element_table(&mut self, is_edge: bool) -> Result<ElementTable> {
        let table = self.table_name()?;
        let name = if self.accept("as")? { self.name()? } else { table.own() };
        let key = if self.accept("key")? { self.name_list()? } else { Vec::new() };
        let ends =
            if is_edge { Some([self.edge_end("source")?, self.edge_end("destination")?]) } else { None };
        let mut labels = Vec::new();
        loop {
            let name = if self.accept("label")? {
                self.name()?
            } else if self.accept_all(&["default", "label"])? || labels.is_empty() {
                name.clone()
            } else {
                return Ok(ElementTable { table, name, key, ends, labels });
            };
            labels.push(LabelDefinition { name, properties: self.properties()? });
        }
    }

    fn edge_end(&mut self, word: &str) -> Result<EdgeEnd> {
        self.expect(word)?;
        if !self.accept("key")? {
            return Ok(EdgeEnd { vertex: self.name()?, columns: Vec::new(), referenced: Vec::new() });
        }
        let columns = self.name_list()?;
        self.expect("references")?;
        Ok(EdgeEnd { columns, vertex: self.name()?, referenced: self.name_list()? })
    }

    fn properties(&mut self) -> Result<Properties> {
        if self.accept_all(&["no", "properties"])? {
            return Ok(Properties::List(Vec::new()));
        } else if !self.accept("properties")? {
            return Ok(Properties::AllColumnsExcept(Vec::new()));
        } else if self.is_punct(b'(')? {
            return self.property_list();
        }
        self.accept("are")?;
        self.expect("all")?;
        self.expect("columns")?;
        Ok(Properties::AllColumnsExcept(if self.accept("except")? { self.name_list()? } else { Vec::new() }))
    }

    fn property_list(&mut self) -> Result<Properties> {
        self.expect_punct(b'(')?;
        let list = self.list(Self::property)?;
        self.expect_punct(b')').map(|()| Properties::List(list))
    }

    fn property(&mut self) -> Result<(Name, Expr)> {
        let value = self.expr()?;
        match &value.kind {
            _ if self.accept("as")? => Ok((self.label()?, value)),
            ExprKind::Column { name, .. } => Ok((name.clone(), value)),
            _ => Err(Error::new(SqlState::SYNTAX_ERROR, "a property that is not a column needs a name")
                .at(value.at)),
        }
    }
}
