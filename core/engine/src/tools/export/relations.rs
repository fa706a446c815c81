//! Tables as statements: columns, constraints, indexes, and how their rows are read.

use super::deferred::Deferred;
use super::syntax::{self, default_text, list, name, own, path, stored, type_name};
use super::{Script, TableRows, children};
use orrery_sql::bind::free_name;
use orrery_sql::bind::print::Style;
use orrery_sql::system::{
    bound_text, column_modifier, format_type, key_definition, primary_key_columns, type_oid,
};
use orrery_sql::system::{
    exclusion_text, foreign_key_columns, key_constraint_text, not_null_text, unbuilt_gin,
};
use orrery_types::catalog::declared::collate_clause;
use orrery_types::catalog::options::Parameter;
use orrery_types::catalog::{Action, Catalog, Check, Column, ForeignKey, Index, Table, timing_words};

impl Script<'_> {
    /// What comes before the table's rows.
    pub(super) fn table_and_rows(&mut self, table: &Table) {
        self.table(table);
        for index in table.indexes.iter().filter(|it| keeps_an_expression(table, it)) {
            self.out.before.push(create_index(self.catalog, table, index));
            self.made.insert(index.name.clone());
        }
        if !table.is_partitioned() {
            self.out.tables.push(rows(self.catalog, table));
        }
    }

    fn table(&mut self, table: &Table) {
        let child = children::ChildTable::new(self.catalog, table);
        let is_own = |it: &(usize, &Column)| child.as_ref().is_none_or(|child| child.is_own(it.0));
        let declaration = |(_, own): (usize, &Column)| {
            let not_null =
                own.not_null && !child.as_ref().is_some_and(|child| child.only_inherits_not_null(own));
            column(self.catalog, &Column { not_null, ..own.clone() })
        };
        let mut parts: Vec<String> = table.visible().filter(is_own).map(declaration).collect();
        if !table.primary_key.is_empty() {
            let constraint = constraint(table.primary_key_name.as_deref());
            let (key, options) = (primary_key_columns(table), table.declared.key_options.clause());
            parts.push(format!("{constraint}PRIMARY KEY {key}{options}"));
        }
        let is_early = |it: &&Check| !it.unchecked && (child.is_none() || !it.inherited);
        parts.extend(table.checks.iter().filter(is_early).map(|it| check(self.catalog, it)));
        let shown = path(self.catalog, &table.name);
        let open = if parts.is_empty() { "(" } else { "(\n    " };
        let close = if parts.is_empty() { ")" } else { "\n)" };
        let key = key_definition(self.catalog, table, Style::Script);
        let by = key.map(|it| format!(" PARTITION BY {it}")).unwrap_or_default();
        let inherits = child.as_ref().map(|it| it.clause()).unwrap_or_default();
        let parts = parts.join(",\n    ");
        let (kind, options) = (
            if table.declared.is_unlogged { "UNLOGGED TABLE" } else { "TABLE" },
            table.declared.options.clause(),
        );
        self.out.before.push(format!("CREATE {kind} {shown} {open}{parts}{close}{inherits}{by}{options}"));
        self.out.before.extend(match &child {
            Some(child) => child.changes(),
            None => children::early_attachment(self.catalog, table),
        });
        self.made.insert(table.name.clone());
        self.identities(table);
        self.made.extend(table.primary_key_name.clone());
    }

    /// Gives the sequences of identity columns their names, where CREATE TABLE chose others.
    fn identities(&mut self, table: &Table) {
        let mut names = Vec::new();
        for (_, column) in table.visible() {
            let sequence = column.identity.and_then(|it| self.catalog.sequences.get(&it.sequence));
            let Some(wanted) = sequence.and_then(|it| it.name.clone()) else { continue };
            let is_chosen = |it: &str| names.iter().any(|(chosen, _)| chosen == it);
            let is_taken = |it: &str| self.made.contains(it) || is_chosen(it);
            names.push((free_name(&table.name, &[column.name.as_str()], "seq", is_taken), wanted));
        }
        for (chosen, wanted) in names {
            if chosen != wanted {
                let rename =
                    format!("ALTER SEQUENCE {} RENAME TO {}", path(self.catalog, &chosen), own(&wanted));
                self.out.before.push(rename);
            }
            self.made.insert(wanted);
        }
    }

    /// The unique keys and indexes that were not created with their tables.
    pub(super) fn indexes(&self) -> Vec<String> {
        let mut statements = Vec::new();
        for table in self.lasting_tables() {
            for index in table.indexes.iter().filter(|it| !keeps_an_expression(table, it)) {
                statements.push(create_index(self.catalog, table, index));
            }
            let valid = table
                .placeholder_indexes
                .iter()
                .filter(|it| unbuilt_gin(self.catalog, table, it).is_none_or(|it| it.is_ok()));
            statements.extend(valid.map(|note| {
                format!(
                    "CREATE INDEX {} ON {} {}",
                    own(&note.name),
                    path(self.catalog, &table.name),
                    note.text
                )
            }));
        }
        statements
    }

    /// Unique keys and indexes, then foreign keys, then whose the sequences are.
    pub(super) fn after_the_rows(&mut self) {
        let tables: Vec<Table> = self.lasting_tables().into_iter().cloned().collect();
        if !self.rows_name_objects() {
            let indexes = self.indexes();
            self.out.after.extend(indexes);
        }
        for Deferred { needs, statement } in std::mem::take(&mut self.deferred) {
            self.make(&needs);
            self.out.after.push(statement);
        }
        // A foreign key to a partitioned table finds its rows in the partitions, and partitions get their
        // foreign keys from their parent.
        let has_parts = |key: &&ForeignKey| {
            self.catalog.table_by_id(key.target).is_some_and(|target| target.is_partitioned())
        };
        let mut late = Vec::new();
        for table in &tables {
            for (_, column) in table.visible().filter(|(_, column)| column.declared.not_null.unchecked) {
                self.out.after.push(add_not_null(self.catalog, table, column));
            }
            for key in &table.foreign_keys {
                let statement = foreign_key(self.catalog, table, key);
                match has_parts(&key) {
                    false => self.out.after.extend(statement),
                    true if table.inheritance.bound.is_none() => late.extend(statement),
                    true => {}
                }
            }
        }
        self.ties(&tables);
        self.out.after.append(&mut late);
        for sequence in self.catalog.sequences.values() {
            let (Some(shown), Some((id, ordinal))) = (&sequence.name, sequence.owner) else { continue };
            let Some(table) = tables.iter().find(|it| it.id.0 == id) else { continue };
            let column = &table.columns[ordinal];
            if column.identity.is_none_or(|it| it.sequence != sequence.id) && !column.hidden {
                let owner = format!("{}.{}", path(self.catalog, &table.name), name(&column.name));
                self.out.after.push(format!("ALTER SEQUENCE {} OWNED BY {owner}", path(self.catalog, shown)));
            }
        }
    }
}

impl Script<'_> {
    /// Attaches the tables that were created alone. Partitions then find their keys and indexes in place.
    fn ties(&mut self, tables: &[Table]) {
        for table in tables {
            let parents = table.inheritance.parents.iter().filter_map(|id| self.catalog.table_by_id(*id));
            let is_alone = children::ChildTable::new(self.catalog, table).is_none()
                && children::early_attachment(self.catalog, table).is_empty();
            for parent in parents.filter(|_| is_alone) {
                let (parent, child) = (path(self.catalog, &parent.name), path(self.catalog, &table.name));
                self.out.after.push(match bound_text(self.catalog, table) {
                    Some(bound) => format!("ALTER TABLE {parent} ATTACH PARTITION {child} {bound}"),
                    None => format!("ALTER TABLE {child} INHERIT {parent}"),
                });
            }
        }
    }
}

fn column(catalog: &Catalog, column: &Column) -> String {
    let domain = column.domain.and_then(|id| catalog.types.get(&id));
    let mut ty = domain.map_or_else(
        || type_name(catalog, column.assigned()),
        |it| path(catalog, &it.name) + catalog.domain_brackets(column.ty, it.id),
    );
    if column.declared.has_full_precision && domain.is_none() {
        ty = format_type(type_oid(column.ty), &type_name(catalog, column.ty), Some(column_modifier(column)));
    }
    let mut text =
        format!("{} {ty}{}", name(&column.name), collate_clause(column.declared.collation.as_deref()));
    if let Some(expression) = &column.generated {
        let kind = if column.declared.is_virtual { "VIRTUAL" } else { "STORED" };
        text.push_str(&format!(" GENERATED ALWAYS AS ({}) {kind}", stored(catalog, expression)));
    } else if let Some(identity) = column.identity {
        let how = if identity.always { "ALWAYS" } else { "BY DEFAULT" };
        text.push_str(&format!(" GENERATED {how} AS IDENTITY"));
        if let Some(sequence) = catalog.sequences.get(&identity.sequence) {
            text.push_str(&format!(" ({})", syntax::sequence_options(sequence)));
        }
    } else if let Some(default) = &column.default {
        text.push_str(&format!(" DEFAULT {}", default_text(catalog, default)));
    }
    if column.not_null {
        let declared = &column.declared.not_null;
        text.push_str(&format!(
            " {}NOT NULL{}",
            constraint(declared.name.as_deref()),
            if declared.no_inherit { " NO INHERIT" } else { "" }
        ));
    }
    text
}

pub(super) fn add_not_null(catalog: &Catalog, table: &Table, column: &Column) -> String {
    let named = constraint(column.declared.not_null.name.as_deref());
    format!("ALTER TABLE {} ADD {named}{}", path(catalog, &table.name), not_null_text(column))
}

fn columns(table: &Table, ordinals: &[usize]) -> String {
    list(ordinals.iter().map(|&at| name(&table.columns[at].name)))
}

fn constraint(shown: Option<&str>) -> String {
    shown.map(|it| format!("CONSTRAINT {} ", own(it))).unwrap_or_default()
}

fn keeps_an_expression(table: &Table, index: &Index) -> bool {
    index.columns.iter().any(|it| table.columns[it.ordinal].hidden)
}

pub(crate) fn create_index(catalog: &Catalog, table: &Table, index: &Index) -> String {
    let key = (index.is_constraint && index.is_key()).then(|| {
        key_constraint_text(table, index) + &index.declared.options.clause() + timing_words(index.timing)
    });
    if let Some(text) =
        key.or_else(|| exclusion_text(catalog, table, index, orrery_sql::bind::print::Style::Script))
    {
        return format!(
            "ALTER TABLE {} ADD {}{text}",
            path(catalog, &table.name),
            constraint(Some(&index.name))
        );
    }
    // The predicate's own column stands last.
    let key_count = index.columns.len() - usize::from(index.predicate.is_some());
    let keys = index.columns[..key_count].iter().enumerate().map(|(place, it)| {
        let column = &table.columns[table.declared_column(it.ordinal)];
        let key = match (&column.generated, column.hidden) {
            (Some(expression), true) => format!("({})", stored(catalog, expression)),
            _ => name(&column.name),
        };
        key + &index.key_words(place)
    });
    let unique = if index.unique { "UNIQUE " } else { "" };
    let (shown, on) = (own(&index.name), path(catalog, &table.name));
    let method = match index.kind.name() {
        "btree" => String::new(),
        name => format!("USING {name} "),
    };
    let hint = if index.is_automatic() {
        format!("{} ", orrery_types::catalog::IndexOrigin::HINT)
    } else {
        String::new()
    };
    let mut text = format!("CREATE {unique}INDEX {hint}{shown} ON {on} {method}({})", list(keys));
    if !index.include.is_empty() {
        text.push_str(&format!(" INCLUDE ({})", columns(table, &index.include)));
    }
    text.push_str(index.nulls_words());
    text.push_str(&index.declared.options.clause());
    if let Some(predicate) = &index.predicate {
        text.push_str(&format!(" WHERE {}", stored(catalog, predicate)));
    }
    text
}

fn foreign_key(catalog: &Catalog, table: &Table, key: &ForeignKey) -> Option<String> {
    let target = catalog.table_by_id(key.target)?;
    let constraint = constraint(Some(&key.name));
    let mut text = format!(
        "ALTER TABLE {} ADD {constraint}FOREIGN KEY ({}) REFERENCES {} ({})",
        path(catalog, &table.name),
        foreign_key_columns(table, key, &key.columns),
        path(catalog, &target.name),
        foreign_key_columns(target, key, &key.target_columns)
    );
    text.push_str(if key.match_full { " MATCH FULL" } else { "" });
    if let Some(action) = action(key.on_delete) {
        text.push_str(&format!(" ON DELETE {action}"));
        if !key.delete_columns.is_empty() {
            text.push_str(&format!(" ({})", columns(table, &key.delete_columns)));
        }
    }
    if let Some(action) = action(key.on_update) {
        text.push_str(&format!(" ON UPDATE {action}"));
    }
    text.push_str(timing_words((key.deferrable, key.deferred)));
    Some(text + key.validity_words())
}

/// `None`: what is not said.
fn action(action: Action) -> Option<&'static str> {
    match action {
        Action::NoAction => None,
        Action::Restrict => Some("RESTRICT"),
        Action::Cascade => Some("CASCADE"),
        Action::SetNull => Some("SET NULL"),
        Action::SetDefault => Some("SET DEFAULT"),
    }
}

pub(super) fn check(catalog: &Catalog, check: &Check) -> String {
    let no_inherit = if check.no_inherit { " NO INHERIT" } else { "" };
    format!("CONSTRAINT {} CHECK ({}){no_inherit}", own(&check.name), stored(catalog, &check.expression))
}

fn rows(catalog: &Catalog, table: &Table) -> TableRows {
    let given = table.visible().filter(|(_, it)| it.generated.is_none());
    let given: Vec<String> = given.map(|(_, it)| name(&it.name)).collect();
    let shown = path(catalog, &table.name);
    let column_count = given.len();
    let given = given.join(", ");
    // The rows of a hypertable are in its chunks.
    let only = if table.declared.options.has(Parameter::Hypertable) { "" } else { "ONLY " };
    let (target, query) = match column_count {
        0 => (shown.clone(), format!("SELECT count(*) FROM {only}{shown}")),
        _ => (format!("{shown} ({given})"), format!("SELECT {given} FROM {only}{shown}")),
    };
    let query = orrery_sql::system::large_objects::export_query(&shown).unwrap_or(query);
    TableRows { table: catalog.shown_name(&table.name), target, column_count, query }
}
