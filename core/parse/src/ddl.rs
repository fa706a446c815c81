//! CREATE and DROP of tables and indexes.

use super::ast::{
    ColumnDef, CreateIndex, CreateSequence, CreateTable, CreateView, Expr, IdentityDef, IndexItem, IndexKey,
    InheritanceClauses, Like, OnCommit, SequenceOptions, Statement,
};
use super::lexer::Kind;
use super::parser::Parser;
use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::IndexKind;
use orrery_types::catalog::IndexOrigin;
use orrery_types::catalog::declared::DeclaredTable;
use orrery_types::keywords;

impl Parser<'_> {
    /// What follows CREATE.
    pub(super) fn create(&mut self, at: u32) -> Result<Statement> {
        // What is not to be logged is logged all the same: it is there after a crash, too.
        let is_unlogged =
            self.is_word("unlogged")? && (self.is_word_at(1, "table")? || self.is_word_at(1, "sequence")?);
        if is_unlogged {
            self.take()?;
        }
        if self.accept("table")? {
            return self.create_table(false, is_unlogged);
        }
        if let Some(words) = self.temporary_words()?
            && self.is_word_at(words, "table")?
        {
            for _ in 0..=words {
                self.take()?;
            }
            return self.create_table(true, false);
        }
        let or_replace = self.accept_all(&["or", "replace"])?;
        let temporary = self.temporary_view_or_sequence()?;
        if self.is_word("recursive")? && self.is_word_at(1, "view")? {
            self.take()?;
            self.take()?;
            let create = self.create_recursive_view(or_replace)?;
            return Ok(Statement::CreateView(CreateView { temporary, ..create }));
        }
        if self.accept_all(&["property", "graph"])? {
            return self.create_graph(temporary, or_replace);
        }
        if self.accept("view")? {
            let create = self.create_view(or_replace)?;
            return Ok(Statement::CreateView(CreateView { temporary, ..create }));
        }
        if !or_replace && !temporary && self.accept_all(&["materialized", "view"])? {
            return self.create_materialized();
        }
        for (word, is_procedure) in [("function", false), ("procedure", true)] {
            if !temporary && self.accept(word)? {
                return self.create_function(or_replace, is_procedure);
            }
        }
        if !temporary && self.accept("aggregate")? {
            return self.create_aggregate(or_replace);
        }
        if !or_replace && self.operator_word()? {
            return self.create_operator();
        }
        if !or_replace && self.accept("schema")? {
            return self.create_schema();
        }
        if !or_replace && self.accept("type")? {
            return self.create_type();
        }
        if !or_replace && self.accept("domain")? {
            return self.create_domain();
        }
        if !or_replace && self.accept("sequence")? {
            let create = self.create_sequence()?;
            return Ok(Statement::CreateSequence(CreateSequence { temporary, ..create }));
        }
        let unique = !or_replace && self.accept("unique")?;
        if !or_replace && self.accept("index")? {
            return Ok(Statement::CreateIndex(self.create_index(unique)?));
        }
        let next = self.peek()?;
        let what = self.slice(next).to_ascii_uppercase();
        if unique || next.kind != Kind::Word || !keywords::is_object(&what.to_ascii_lowercase()) {
            return Err(self.unexpected(next));
        }
        Err(Error::unsupported(format!("CREATE {what}")).at(at))
    }

    /// What follows DROP.
    pub(super) fn drop(&mut self, at: u32) -> Result<Statement> {
        if self.accept("schema")? {
            return self.drop_schema();
        }
        if self.accept_all(&["property", "graph"])? {
            return self.drop_graph();
        }
        if let Some(kind) = self.routine_word()? {
            return self.drop_function(kind);
        }
        for (word, domain) in [("type", false), ("domain", true)] {
            if self.accept(word)? {
                return self.drop_type(domain);
            }
        }
        let materialized = self.accept_all(&["materialized", "view"])?;
        let table = materialized || self.accept("table")?;
        let view = !table && self.accept("view")?;
        let sequence = !table && !view && self.accept("sequence")?;
        if !table && !view && !sequence && !self.accept("index")? {
            let next = self.peek()?;
            let what = self.slice(next).to_ascii_uppercase();
            if next.kind != Kind::Word || !keywords::is_object(&what.to_ascii_lowercase()) {
                return Err(self.unexpected(next));
            }
            return Err(Error::unsupported(format!("DROP {what}")).at(at));
        }
        let concurrently = !table && !view && !sequence && self.accept("concurrently")?;
        let if_exists = self.accept_all(&["if", "exists"])?;
        let names = self.list(|parser| parser.table_name())?;

        let cascade = self.accept("cascade")?;
        if !cascade {
            self.accept("restrict")?;
        }
        Ok(if table {
            Statement::DropTable { names, if_exists, cascade, materialized }
        } else if view {
            Statement::DropView { names, if_exists, cascade }
        } else if sequence {
            Statement::DropSequence { names, if_exists, cascade }
        } else {
            Statement::DropIndex { names, concurrently, if_exists, cascade }
        })
    }

    /// Takes the words that make a view or a sequence temporary, if such a one follows.
    fn temporary_view_or_sequence(&mut self) -> Result<bool> {
        let Some(words) = self.temporary_words()? else { return Ok(false) };
        for what in ["view", "recursive", "sequence", "property"] {
            if self.is_word_at(words, what)? {
                for _ in 0..words {
                    self.take()?;
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// How many words `[GLOBAL | LOCAL] TEMP[ORARY]` are, if they come next.
    fn temporary_words(&mut self) -> Result<Option<usize>> {
        let first = usize::from(self.is_word("global")? || self.is_word("local")?);
        let is_temporary = self.is_word_at(first, "temp")? || self.is_word_at(first, "temporary")?;
        Ok(is_temporary.then_some(first + 1))
    }

    fn create_table(&mut self, temporary: bool, is_unlogged: bool) -> Result<Statement> {
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let name = self.table_name()?;
        let declared = DeclaredTable { is_unlogged, ..DeclaredTable::default() };
        if let Some(create) = self.table_of_query(&name, if_not_exists, temporary, declared.clone())? {
            return Ok(Statement::CreateTableAs(create));
        }
        let (columns, constraints) = (Vec::new(), Vec::new());
        let (likes, on_commit) = (Vec::new(), OnCommit::default());
        let inheritance = InheritanceClauses::default();
        let mut table = CreateTable {
            name,
            temporary,
            if_not_exists,
            columns,
            constraints,
            likes,
            inheritance,
            on_commit,
            declared,
        };
        self.refuse_word("of", "CREATE TABLE OF")?;
        if !self.partition_of(&mut table)? {
            self.expect_punct(b'(')?;
            if !self.is_punct(b')')? {
                self.list(|parser| parser.table_element(&mut table))?;
            }
            self.expect_punct(b')')?;
            if self.accept("inherits")? {
                self.expect_punct(b'(')?;
                table.inheritance.parents = self.list(|parser| parser.table_name())?;
                self.expect_punct(b')')?;
            }
        }
        table.inheritance.partition_by = self.partition_by()?;
        self.storage(&mut table.declared.options)?;
        table.on_commit = self.on_commit(temporary)?;
        self.storage(&mut table.declared.options)?;
        Ok(Statement::CreateTable(table))
    }

    pub(super) fn table_element(&mut self, table: &mut CreateTable) -> Result<()> {
        let at = self.at()?;
        let name = if self.accept("constraint")? { Some(self.name()?) } else { None };
        if let Some(constraint) = self.table_constraint(name.clone(), at)? {
            table.constraints.push(constraint);
            return Ok(());
        }

        if name.is_none() && self.accept("like")? {
            let like = self.like(table.columns.len())?;
            table.likes.push(like);
            return Ok(());
        }
        if name.is_some() {
            let next = self.peek()?;
            return Err(self.unexpected(next));
        }
        self.column(table)
    }

    /// What follows LIKE.
    fn like(&mut self, place: usize) -> Result<Like> {
        const PARTS: [&str; 9] = [
            "comments",
            "compression",
            "constraints",
            "defaults",
            "generated",
            "identity",
            "indexes",
            "statistics",
            "storage",
        ];
        let table = self.table_name()?;
        let mut including: Vec<String> = Vec::new();
        loop {
            let is_in = self.accept("including")?;
            if !is_in && !self.accept("excluding")? {
                return Ok(Like { place, table, including });
            }
            let next = self.peek()?;
            let word = self.slice(next).to_ascii_lowercase();
            if word != "all" && !PARTS.contains(&word.as_str()) {
                return Err(self.unexpected(next));
            }
            self.take()?;
            for part in PARTS.iter().filter(|part| word == "all" || **part == word) {
                including.retain(|it| it != part);
                including.extend(is_in.then(|| (*part).to_owned()));
            }
        }
    }

    /// NULLS [NOT] DISTINCT: whether NULLs are equal to each other.
    pub(super) fn unique_nulls(&mut self) -> Result<bool> {
        let nulls_equal = self.accept_all(&["nulls", "not", "distinct"])?;
        if !nulls_equal {
            self.accept_all(&["nulls", "distinct"])?;
        }
        Ok(nulls_equal)
    }

    pub(super) fn expr_with_text(&mut self) -> Result<(String, Expr)> {
        let start = self.peek()?.start;
        let expr = self.expr()?;
        Ok((self.since(start).to_owned(), expr))
    }

    pub(super) fn column(&mut self, table: &mut CreateTable) -> Result<()> {
        let name = self.name()?;
        let start = self.peek()?.start;
        let ty = self.column_type()?;
        let column = ColumnDef {
            name,
            ty: ty.ty,
            not_null: ty.serial,
            serial: ty.serial,
            null: false,
            default: None,
            identity: None,
            generated: None,
            declared: self.declared_since(start),
        };
        self.column_options(table, column)
    }

    /// What follows a column's type.
    pub(super) fn column_options(&mut self, table: &mut CreateTable, mut column: ColumnDef) -> Result<()> {
        loop {
            let at = self.at()?;
            let constraint_name = if self.accept("constraint")? { Some(self.name()?) } else { None };
            if self.accept_all(&["not", "null"])? {
                column.not_null = true;
                column.declared.not_null.name =
                    constraint_name.map(|name| name.text).or(column.declared.not_null.name);
                column.declared.not_null.no_inherit = self.accept_all(&["no", "inherit"])?;
            } else if self.accept("null")? {
                column.null = true;
            } else if self.accept("default")? {
                if column.default.is_some() || column.serial {
                    let message =
                        format!("multiple default values specified for column \"{}\"", column.name.text);
                    return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
                }
                if column.generated.is_some() {
                    return Err(both("default and generation expression", &column, at));
                }
                if column.identity.is_some() {
                    return Err(both("default and identity", &column, at));
                }
                column.default = Some(self.default_expr()?);
            } else if self.accept("generated")? {
                self.generated(&mut column, at)?;
            } else if let Some(kind) = self.column_constraint(&column.name)? {
                table.constraints.push(self.constraint_end(constraint_name, kind, at)?);
                continue;
            } else {
                if constraint_name.is_some() {
                    let next = self.peek()?;
                    return Err(self.unexpected(next));
                }
                if self.accept_collation(&mut column.declared.collation)? {
                    continue;
                }
                if self.accept("storage")? {
                    column.declared.storage = self.storage_mode()?;
                    continue;
                }
                if self.accept("compression")? {
                    self.compression()?;
                    continue;
                }
                break;
            }
        }
        if column.null && column.not_null {
            let message =
                format!("conflicting NULL/NOT NULL declarations for column \"{}\"", column.name.text);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(column.name.at));
        }
        table.columns.push(column);
        Ok(())
    }

    /// DEFAULT takes a b_expr: `DEFAULT 1 NOT NULL` ends before NOT.
    fn default_expr(&mut self) -> Result<(String, Expr)> {
        let start = self.peek()?.start;
        let expr = self.bounded_expr()?;
        Ok((self.since(start).to_owned(), expr))
    }

    fn generated(&mut self, column: &mut ColumnDef, at: u32) -> Result<()> {
        let always = self.always_or_default()?;
        self.expect("as")?;
        if !self.accept("identity")? {
            return self.generated_as(column, always, at);
        }
        if column.generated.is_some() {
            return Err(both("identity and generation expression", column, at));
        }
        if column.serial || column.default.is_some() {
            return Err(both("default and identity", column, at));
        }
        if column.identity.is_some() {
            let message = format!("multiple identity specifications for column \"{}\"", column.name.text);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        let mut options = SequenceOptions::default();
        if self.accept_punct(b'(')? {
            options = self.sequence_options()?;
            self.expect_punct(b')')?;
        }
        column.identity = Some(IdentityDef { always, options });
        column.not_null = true;
        Ok(())
    }

    /// (expression) STORED
    fn generated_as(&mut self, column: &mut ColumnDef, always: bool, at: u32) -> Result<()> {
        self.expect_punct(b'(')?;
        let generated = self.expr_with_text()?;
        self.expect_punct(b')')?;
        column.declared.is_virtual = self.accept("virtual")? || !self.accept("stored")?;
        if !always {
            let message = "for a generated column, GENERATED ALWAYS must be specified";
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        if column.default.is_some() || column.serial {
            return Err(both("default and generation expression", column, at));
        }
        if column.identity.is_some() {
            return Err(both("identity and generation expression", column, at));
        }
        if column.generated.replace(generated).is_some() {
            let message =
                format!("multiple generation clauses specified for column \"{}\"", column.name.text);
            return Err(Error::new(SqlState::SYNTAX_ERROR, message).at(at));
        }
        Ok(())
    }

    fn create_index(&mut self, unique: bool) -> Result<CreateIndex> {
        let origin =
            if self.follows_comment(IndexOrigin::HINT)? { IndexOrigin::Tuning } else { IndexOrigin::User };
        let concurrently = self.accept("concurrently")?;
        let if_not_exists = self.accept_all(&["if", "not", "exists"])?;
        let name = if self.is_word("on")? { None } else { Some(self.name()?) };
        if if_not_exists && name.is_none() {
            let next = self.peek()?;
            return Err(self.unexpected(next));
        }
        self.expect("on")?;
        let (table, only) = self.table_with_only()?;
        let mut create =
            CreateIndex { origin, name, concurrently, if_not_exists, only, unique, ..CreateIndex::on(table) };
        if self.accept("using")? {
            let method = self.name()?.text;
            match method.as_str() {
                "btree" => {}
                "hash" => create.kind = IndexKind::Hash,
                "gin" => create.kind = IndexKind::Gin,
                "hnsw" => create.kind = IndexKind::Hnsw,
                "ivfflat" => create.kind = IndexKind::IvfFlat,
                "gist" | "spgist" | "brin" => {
                    create.placeholder = Some(self.placeholder_index(method, unique)?);
                    return Ok(create);
                }
                _ => {
                    let message = format!("access method \"{method}\" does not exist");
                    return Err(Error::new(SqlState::UNDEFINED_OBJECT, message));
                }
            }
        }
        self.expect_punct(b'(')?;
        create.columns = self.list(|parser| parser.index_column())?;
        self.expect_punct(b')')?;

        if self.accept("include")? {
            create.include = self.name_list()?;
        }
        super::index_methods::check_features(&create)?;
        create.nulls_equal = self.unique_nulls()?;
        self.storage(&mut create.options)?;
        if self.accept("where")? {
            create.predicate = Some(self.expr_with_text()?);
        }
        Ok(create)
    }

    /// A column, an expression in parentheses, or a function's call.
    pub(super) fn index_key(&mut self) -> Result<IndexKey> {
        if self.is_punct(b'(')? {
            self.take()?;
            let (text, expr) = self.expr_with_text()?;
            self.expect_punct(b')')?;
            return Ok(IndexKey::Expr(text, expr));
        }
        let name_length = if self.peek_at(1)?.kind == Kind::Punct(b'.') { 3 } else { 1 };
        if self.peek_at(name_length)?.kind == Kind::Punct(b'(') {
            let start = self.peek()?.start;
            let expr = self.expr_above(super::expr::power::CAST)?;
            return Ok(IndexKey::Expr(self.since(start).to_owned(), expr));
        }
        Ok(IndexKey::Column(self.name()?))
    }

    pub(super) fn index_column(&mut self) -> Result<IndexItem> {
        let key = self.index_key()?;
        let mut collation = None;
        self.accept_collation(&mut collation)?;
        let is_class = self.peek()?.kind == Kind::Word
            && !(self.is_word("asc")?
                || self.is_word("desc")?
                || self.is_word("nulls")?
                || self.is_word("with")?);
        let class = if is_class { Some(self.table_name()?.own()) } else { None };
        let descending = self.accept("desc")?;
        if !descending {
            self.accept("asc")?;
        }
        let mut nulls_first = descending;
        if self.accept("nulls")? {
            nulls_first = self.accept("first")?;
            if !nulls_first {
                self.expect("last")?;
            }
        }
        if !self.is_punct(b',')? && !self.is_punct(b')')? && !self.is_word("with")? {
            return self.refuse("operator class options");
        }
        Ok(IndexItem { key, descending, nulls_first, class, collation })
    }
}

fn both(what: &str, column: &ColumnDef, at: u32) -> Error {
    let message = format!("both {what} specified for column \"{}\"", column.name.text);
    Error::new(SqlState::SYNTAX_ERROR, message).at(at)
}
