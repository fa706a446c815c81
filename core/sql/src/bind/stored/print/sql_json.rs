//! Prints SQL/JSON.

use super::{Printer, Style};
use orrery_parse::ast::{
    ConstructorKind, Expr, ExprKind, FunctionCall, JsonBehavior, JsonConstructor, JsonFormat, JsonInput,
    JsonOperand, JsonOutput, JsonQuery, JsonRows, SqlJson,
};
use orrery_types::jsonpath::clauses::{JsonKind, QueryKind, Wrapper};
use orrery_types::{jsonpath, names};

impl<'t> Printer<'t> {
    pub(super) fn sql_json(&mut self, call: &'t FunctionCall, json: &'t SqlJson) {
        let args = &call.args;
        match json {
            SqlJson::Predicate { kind, unique_keys } => {
                self.operand(&args[0]);
                self.push(" IS JSON");
                self.push_if(*kind != JsonKind::Value, &format!(" {}", kind.keyword()));
                return self.push_if(*unique_keys, " WITH UNIQUE KEYS");
            }
            SqlJson::Constructor(constructor) => self.json_constructor(call, constructor),
            SqlJson::Query { input, query } => {
                self.json_opening(call);
                self.json_operand(args, input.document);
                self.push(", ");
                self.json_path(&args[query.path]);
                self.json_passing(args, input);
                match (&query.returning, query.kind) {
                    (Some(output), _) => self.json_output(" RETURNING ", output),
                    (None, QueryKind::Exists) => {}
                    (None, QueryKind::Value) => self.push(" RETURNING text"),
                    (None, QueryKind::Query) => self.push(" RETURNING jsonb"),
                }
                self.json_query_clauses(args, query);
            }
            SqlJson::Table { input, rows, raises_errors } => {
                self.json_opening(call);
                self.json_operand(args, input.document);
                self.push(", ");
                self.json_row_path(args, rows);
                self.json_passing(args, input);
                self.json_columns(args, rows);
                self.push_if(*raises_errors, " ERROR ON ERROR");
            }
        }
        self.push(")");
    }

    fn json_opening(&mut self, call: &FunctionCall) {
        // Without any clause, the call would mean a user's function of its name when an export is loaded.
        let is_contested = self.style == Style::Script
            && self.catalog.functions.values().any(|function| names::last(&function.name) == call.name.text);
        self.push_if(is_contested, "pg_catalog.");
        self.push(&format!("{}(", call.name.text.to_ascii_uppercase()));
    }

    fn json_constructor(&mut self, call: &'t FunctionCall, constructor: &'t JsonConstructor) {
        let JsonConstructor { kind, operands, absent_on_null, unique_keys, returning } = constructor;
        self.json_opening(call);
        for (place, operand) in operands.iter().enumerate() {
            self.push_if(place > 0, if kind.makes_object() && place % 2 == 1 { " : " } else { ", " });
            match &call.args[operand.index].kind {
                ExprKind::Subquery(query) if *kind == ConstructorKind::ArrayOfQuery => {
                    self.query(query, &[]);
                    self.json_format(operand.format);
                }
                _ => self.json_operand(&call.args, *operand),
            }
        }
        self.push_if(!call.order_by.is_empty(), " ORDER BY ");
        self.order(&call.order_by, None);
        self.push_if(
            *absent_on_null != kind.makes_array(),
            if *absent_on_null { " ABSENT ON NULL" } else { " NULL ON NULL" },
        );
        self.push_if(*unique_keys, " WITH UNIQUE KEYS");
        if let Some(output) = returning {
            self.json_output(" RETURNING ", output);
        }
    }

    fn json_operand(&mut self, args: &'t [Expr], operand: JsonOperand) {
        self.expr(&args[operand.index], 0);
        self.json_format(operand.format);
    }

    fn json_format(&mut self, format: JsonFormat) {
        self.push_if(format != JsonFormat::Unspecified, " FORMAT JSON");
        self.push_if(format == JsonFormat::Utf8, " ENCODING UTF8");
    }

    fn json_output(&mut self, before: &str, output: &'t JsonOutput) {
        self.push(before);
        self.type_name((&output.ty).into());
        self.json_format(output.format);
    }

    fn json_path(&mut self, path: &'t Expr) {
        match &path.kind {
            ExprKind::String(text)
                if self.is_like_postgres()
                    && let Ok(read) = jsonpath::read(text) =>
            {
                self.string(&jsonpath::write(&read), None)
            }
            _ => self.expr(path, 0),
        }
    }

    fn json_passing(&mut self, args: &'t [Expr], input: &'t JsonInput) {
        self.push_if(!input.passing.is_empty(), " PASSING ");
        self.separated(&input.passing, ", ", |printer, (name, value)| {
            printer.json_operand(args, *value);
            printer.push(" AS ");
            printer.name(name);
        });
    }

    fn json_query_clauses(&mut self, args: &'t [Expr], query: &JsonQuery) {
        // JSON_QUERY shows its defaults. In a column they would change its meaning.
        let shows_defaults = query.kind == QueryKind::Query;
        match query.wrapper {
            Some(Wrapper::Conditional) => self.push(" WITH CONDITIONAL WRAPPER"),
            Some(Wrapper::Unconditional) => self.push(" WITH UNCONDITIONAL WRAPPER"),
            without => self.push_if(shows_defaults || without.is_some(), " WITHOUT WRAPPER"),
        }
        match query.omits_quotes {
            Some(true) => self.push(" OMIT QUOTES"),
            keeps => self.push_if(shows_defaults || keeps.is_some(), " KEEP QUOTES"),
        }
        for (behavior, clause) in [(query.on_empty, " ON EMPTY"), (query.on_error, " ON ERROR")] {
            let Some(behavior) = behavior else { continue };
            self.push(&format!(" {}", behavior.keywords().join(" ")));
            if let JsonBehavior::Default(index) = behavior {
                self.push(" ");
                self.expr(&args[index], 0);
            }
            self.push(clause);
        }
    }

    fn json_row_path(&mut self, args: &'t [Expr], rows: &JsonRows) {
        self.json_path(&args[rows.path]);
        if let Some(name) = &rows.name {
            self.push(" AS ");
            self.name(name);
        }
    }

    fn json_columns(&mut self, args: &'t [Expr], rows: &'t JsonRows) {
        self.push(" COLUMNS (");
        self.indent += 4;
        self.separated(&rows.columns, ",", |printer, column| {
            printer.line("", 0);
            printer.name(&column.name);
            let Some(query @ JsonQuery { returning: Some(output), .. }) = &column.query else {
                return printer.push(" FOR ORDINALITY");
            };
            printer.json_output(" ", output);
            printer.push(if query.kind == QueryKind::Exists { " EXISTS PATH " } else { " PATH " });
            printer.json_path(&args[query.path]);
            printer.json_query_clauses(args, query);
        });
        self.push_if(!rows.columns.is_empty() && !rows.nested.is_empty(), ",");
        self.separated(&rows.nested, ",", |printer, nested| {
            printer.line("NESTED PATH ", 0);
            printer.json_row_path(args, nested);
            printer.json_columns(args, nested);
        });
        self.indent -= 4;
        self.line(")", 0);
    }
}
