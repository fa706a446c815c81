//! Definitions of tables, indexes and views. One of MySQL's becomes several of the engine's, which run in one transaction.

mod alter;
mod columns;
mod copies;
pub(super) mod keys;

use super::collation::Rules;
use super::from::{Named, Relation, Scope};
use super::marks::{self, Mark};
use super::relation::{self, Written, last_name};
use super::value::{Class, Value, quoted};
use super::{ForeignKey, Script, Step, Translator, counter, refusal, refuse_if};
use crate::sql::literal;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::{Catalog, Table};
use orrery_types::names;
use sqlparser::ast::{self, Expr, ObjectType, SqlOption, Statement};

/// The statements for one table, as they are gathered.
struct Draft<'n> {
    table: Written<'n>,
    /// The table is there already.
    exists: bool,
    /// That of texts that name none.
    collation: Rules,
    /// The columns so far, as a constraint or a generated column reads them.
    columns: Vec<Named>,
    /// The indexes so far, each with the name that the client sees.
    indexes: Vec<keys::Key>,
    /// The names of those that were only made for a foreign key.
    implicit: Vec<String>,
    /// Foreign keys without a name are numbered.
    last_key_number: u64,
    /// The AUTO_INCREMENT column.
    counter: Option<String>,
    /// The statements that must precede that of the table, and those that follow it.
    before: Vec<String>,
    after: Vec<String>,
    foreign_keys: Vec<keys::Reference>,
}

impl<'n> Draft<'n> {
    fn new(table: Written<'n>) -> Draft<'n> {
        Draft {
            table,
            exists: false,
            collation: Rules::Insensitive,
            columns: Vec::new(),
            indexes: Vec::new(),
            implicit: Vec::new(),
            last_key_number: 0,
            counter: None,
            before: Vec::new(),
            after: Vec::new(),
            foreign_keys: Vec::new(),
        }
    }

    fn of(catalog: &Catalog, written: Written<'n>, table: &Table) -> Draft<'n> {
        let columns = table.visible().map(|(_, column)| Named {
            name: column.name.clone(),
            value: Value::new(quoted(&column.name), relation::class_of(table, column)),
        });
        let columns = Vec::from_iter(columns);
        Draft {
            collation: marks::table_collation(table),
            exists: true,
            columns,
            indexes: keys::Key::all_of(table),
            implicit: keys::implicit_indexes(catalog, table),
            last_key_number: table
                .foreign_keys
                .iter()
                .filter_map(|key| key.name.rsplit_once("_ibfk_")?.1.parse().ok())
                .max()
                .unwrap_or(0),
            counter: relation::counter(table).map(|ordinal| table.columns[ordinal].name.clone()),
            ..Draft::new(written)
        }
    }

    /// The name of a column as it was defined. Errors: 42703.
    fn column(&self, name: &str) -> Result<&str> {
        let found = self.columns.iter().find(|column| relation::is_same_name(&column.name, name));
        found.map(|column| column.name.as_str()).ok_or_else(|| relation::unknown_column(name))
    }

    fn scope(&self) -> Scope {
        Scope::of(Relation {
            name: self.table.name.to_owned(),
            alias: String::new(),
            columns: self.columns.clone(),
        })
    }

    fn alter(&mut self, action: &str) {
        self.after.push(format!("ALTER TABLE {} {action}", self.table.sql()));
    }
}

/// Whether a storage engine only chooses how rows are stored.
fn is_plain_engine(name: &str) -> bool {
    ["innodb", "myisam", "aria", "memory"].iter().any(|engine| engine.eq_ignore_ascii_case(name))
}

impl Translator<'_> {
    pub(super) fn definition(&mut self, statement: &Statement) -> Result<Script> {
        refuse_if(self.source.depends_on_session, "a variable or a parameter in a definition")?;
        self.is_definition = true;
        self.is_strict = !matches!(statement, Statement::CreateView(_));
        let mut waiting = self.session.waiting_keys.clone();
        let statements = match statement {
            Statement::CreateTable(create) => self.create_table(create, &mut waiting)?,
            Statement::AlterTable(alter) => self.alter_table(alter, &mut waiting)?,
            Statement::CreateIndex(create) => self.create_index(create)?,
            Statement::CreateView(create) => self.create_view(create)?,
            Statement::RenameTable(pairs) => {
                let renamings =
                    pairs.iter().map(|pair| self.rename_table(&pair.old_name, &pair.new_name, pairs));
                renamings.collect::<Result<Vec<_>>>()?.concat()
            }
            Statement::Truncate(truncate) => self.truncate(truncate)?,
            Statement::Drop { object_type: ObjectType::Index, names, table: Some(table), .. }
                if names.len() == 1 =>
            {
                let written = self.written(table)?;
                vec![self.drop_index(self.table_to_change(written)?, last_name(&names[0])?)?]
            }
            Statement::Drop {
                object_type: kind @ (ObjectType::Table | ObjectType::View),
                if_exists,
                names,
                temporary,
                ..
            } => self.drop_relations(*kind, names, *if_exists, *temporary, &mut waiting)?,
            _ => return Err(refusal(statement)),
        };
        let is_temporary = matches!(
            statement,
            Statement::CreateTable(ast::CreateTable { temporary: true, .. })
                | Statement::Drop { temporary: true, .. }
        );
        let steps = statements.into_iter().map(Step::Run).collect();
        Ok(Script { steps, commits: !is_temporary, waiting_keys: Some(waiting) })
    }

    fn create_table(
        &mut self,
        create: &ast::CreateTable,
        waiting: &mut Vec<ForeignKey>,
    ) -> Result<Vec<String>> {
        refuse_if(
            create.or_replace || create.partition_by.is_some() || create.inherits.is_some(),
            "this form of CREATE TABLE",
        )?;
        let mut draft = Draft::new(self.written(&create.name)?);
        if create.if_not_exists && self.find(draft.table).is_some() {
            return Ok(Vec::new());
        }
        let head =
            format!("CREATE {}TABLE {}", if create.temporary { "TEMPORARY " } else { "" }, draft.table.sql());
        let first_id = self.table_options(&create.table_options, &mut draft)?;
        if let Some(like) = &create.like {
            return self.create_like(&head, like, draft);
        }
        if let Some(query) = &create.query {
            refuse_if(
                !create.columns.is_empty() || !create.constraints.is_empty(),
                "CREATE TABLE … SELECT with definitions",
            )?;
            return self.create_from_query(&head, query, draft);
        }
        // A generated column may read any other, so it is translated after those.
        let is_generated = |column: &ast::ColumnDef| {
            column.options.iter().any(|option| matches!(option.option, ast::ColumnOption::Generated { .. }))
        };
        let mut order = Vec::from_iter(create.columns.iter().enumerate());
        order.sort_by_key(|(_, column)| is_generated(column));
        let mut columns = vec![String::new(); order.len()];
        for (place, column) in order {
            let options = Vec::from_iter(column.options.iter().map(|option| &option.option));
            columns[place] =
                self.column_definition(&column.name.value, &column.data_type, &options, &mut draft)?.sql();
        }
        columns.extend(marks::table_collation_check(draft.collation));
        for constraint in &create.constraints {
            self.constraint(constraint, &mut draft)?;
        }
        columns.extend(draft.primary_key());
        draft.before.push(format!("{head} ({})", columns.join(", ")));
        if let (Some(column), Some(first)) = (&draft.counter, first_id) {
            draft.after.push(counter::advance(&draft.table.sql(), column, Some(first - 1)));
        }
        Ok(self.finish(draft, waiting))
    }

    /// Returns the value of AUTO_INCREMENT.
    fn table_options(
        &mut self,
        options: &ast::CreateTableOptions,
        draft: &mut Draft<'_>,
    ) -> Result<Option<i64>> {
        let options = match options {
            ast::CreateTableOptions::None => return Ok(None),
            ast::CreateTableOptions::Plain(options) => options,
            other => return Err(refusal(other)),
        };
        let mut first_id = None;
        let mut collation = None;
        for option in options {
            let (key, value) = match option {
                SqlOption::Comment(ast::CommentDef::WithEq(text) | ast::CommentDef::WithoutEq(text)) => {
                    draft.after.push(format!("COMMENT ON TABLE {} IS {}", draft.table.sql(), literal(text)));
                    continue;
                }
                SqlOption::NamedParenthesizedList(list) => {
                    (list.key.value.clone(), list.name.as_ref().map(|name| name.value.clone()))
                }
                SqlOption::KeyValue { key, value: Expr::Identifier(word) } => {
                    (last_name(key)?.to_owned(), Some(word.value.clone()))
                }
                SqlOption::KeyValue { key, value } => {
                    (last_name(key)?.to_owned(), self.expression(value)?.constant().map(str::to_owned))
                }
                _ => return Err(refusal(option)),
            };
            let value = value.unwrap_or_default();
            match key.to_ascii_uppercase().trim_start_matches("DEFAULT ") {
                "AUTO_INCREMENT" => first_id = Some(value.parse().map_err(|_| refusal(option))?),
                "COLLATE" => collation = Some(self.named_collation(&value)?),
                "CHARSET" | "CHARACTER SET" => draft.collation = self.character_set(&value)?,
                // These choose how rows are stored.
                "ENGINE" if is_plain_engine(&value) => {}
                "ROW_FORMAT" | "KEY_BLOCK_SIZE" | "STATS_PERSISTENT" | "PACK_KEYS" => {}
                _ => return Err(refusal(option)),
            }
        }
        draft.collation = collation.unwrap_or(draft.collation);
        Ok(first_id)
    }

    /// A query whose columns have the collations that a table or a view must keep. `names` replace their own.
    fn stored_query(&mut self, query: &ast::Query, names: &[&str]) -> Result<super::query::Rows> {
        let rows = self.query(query)?;
        refuse_if(
            !names.is_empty() && names.len() != rows.columns.len(),
            "a list of too few or too many column names",
        )?;
        let (from, relation) = self.derived(rows, "");
        let (mut columns, mut items) = (relation.columns, Vec::new());
        for (index, column) in columns.iter_mut().enumerate() {
            if let Some(name) = names.get(index) {
                column.name = (*name).to_owned();
            }
            column.value = match column.value.class {
                Class::Truth => self.number(&column.value)?,
                _ if self.source_columns.contains_key(&column.value.sql) => column.value.clone(),
                Class::Decimal { shown, .. } if !self.is_strict => {
                    column.value.with_class(Class::decimal(shown))
                }
                Class::Decimal { shown, .. } => {
                    column.value.map(&format!("#0::numeric(65, {shown})"), column.value.class)?
                }
                _ => self.key(&column.value)?,
            };
            items.push(format!("{} AS {}", column.value.sql, quoted(&column.name)));
        }
        Ok(super::query::Rows { sql: format!("SELECT {} FROM {from}", items.join(", ")), columns })
    }

    fn create_view(&mut self, create: &ast::CreateView) -> Result<Vec<String>> {
        refuse_if(
            create.materialized || create.temporary || create.if_not_exists,
            "this form of CREATE VIEW",
        )?;
        let (written, names) = (
            self.written(&create.name)?,
            Vec::from_iter(create.columns.iter().map(|column| column.name.value.as_str())),
        );
        let (name, rows) = (written.sql(), self.stored_query(&create.query, &names)?);
        let is_invoker = create
            .params
            .as_ref()
            .is_some_and(|params| params.security == Some(ast::CreateViewSecurity::Invoker));
        let options = if is_invoker { " WITH (security_invoker)" } else { "" };
        let mut statements = vec![format!(
            "CREATE {}VIEW {name}{options} AS {}",
            if create.or_replace { "OR REPLACE " } else { "" },
            rows.sql
        )];
        // The catalog has no collation or scale for a view's column, and MySQL no comment, so the comment keeps them.
        for column in &rows.columns {
            let mark = match column.value.class {
                class if class.is_text() => literal(class.collation().rules.name()),
                Class::Unsigned => literal(&Mark::NotNegative.words()),
                Class::Decimal { shown: digits, .. }
                | Class::DateTime { precision: digits }
                | Class::Time { precision: digits } => format!("'{digits}'"),
                _ => "NULL".to_owned(),
            };
            statements.push(format!("COMMENT ON COLUMN {name}.{} IS {mark}", quoted(&column.name)));
        }
        Ok(statements)
    }

    fn drop_relations(
        &self,
        kind: ObjectType,
        names: &[ast::ObjectName],
        may_be_missing: bool,
        only_temporary: bool,
        waiting: &mut Vec<ForeignKey>,
    ) -> Result<Vec<String>> {
        let (mut statements, mut dropped) = (Vec::new(), Vec::new());
        for name in names {
            let written = self.written(name)?;
            let is_meant = |stored: &String| {
                self.catalog.view(stored).is_some() == (kind == ObjectType::View)
                    && (!only_temporary || orrery_types::catalog::is_temporary(stored))
            };
            match self.find(written).filter(is_meant) {
                Some(stored) if kind == ObjectType::View => dropped.push(stored),
                Some(_) => dropped.push(self.table_to_change(written)?.name.clone()),
                None if may_be_missing => {}
                None => return Err(self.unknown_table(written)),
            }
        }
        for table in dropped.iter().filter_map(|stored| self.catalog.table(stored)) {
            waiting.extend(self.detach_references(table, &mut statements));
        }
        let dropped = Vec::from_iter(dropped.iter().map(|stored| relation::sql_name(self.catalog, stored)));
        waiting.retain(|key| !dropped.iter().any(|name| key.is_of(name)));
        statements.extend((!dropped.is_empty()).then(|| format!("DROP {kind} {}", dropped.join(", "))));
        Ok(statements)
    }

    fn truncate(&self, truncate: &ast::Truncate) -> Result<Vec<String>> {
        let ([target], None) = (truncate.table_names.as_slice(), &truncate.partitions) else {
            return Err(refusal(truncate));
        };
        let (table, mut statements) = (self.table_to_change(self.written(&target.name)?)?, Vec::new());
        let detached = self.detach_references(table, &mut statements);
        statements.push(format!("TRUNCATE {} RESTART IDENTITY", self.name_of(table)));
        statements.extend(detached.iter().map(ForeignKey::statement));
        Ok(statements)
    }

    /// The names of its indexes have the table's in them. `all` are the statement's renamings, which may use a name in between.
    fn rename_table(
        &self,
        old: &ast::ObjectName,
        new: &ast::ObjectName,
        all: &[ast::RenameTable],
    ) -> Result<Vec<String>> {
        refuse_if(
            !self.session.waiting_keys.is_empty(),
            "renaming a table while foreign keys wait for foreign_key_checks",
        )?;
        let first_name = all
            .iter()
            .take_while(|pair| pair.old_name != *old)
            .find(|pair| pair.new_name == *old)
            .map_or(old, |pair| &pair.old_name);
        let (table, old, new) =
            (self.table_to_change(self.written(first_name)?)?, self.written(old)?, self.written(new)?);
        if old.schema != new.schema {
            return Err(Error::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                "a table cannot be renamed into another database",
            ));
        }
        let mut statements = vec![format!("ALTER TABLE {} RENAME TO {}", old.sql(), quoted(new.name))];
        for index in table.indexes.iter().filter(|index| names::last(&index.name).contains('@')) {
            let [old_name, new_name] = [old, new]
                .map(|table| relation::index_name(table.name, relation::shown_index_name(&index.name)));
            statements.push(format!(
                "ALTER INDEX IF EXISTS {} RENAME TO {}",
                Written { name: &old_name, ..old }.sql(),
                quoted(&new_name)
            ));
        }
        Ok(statements)
    }
}
