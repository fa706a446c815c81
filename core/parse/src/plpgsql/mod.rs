//! PL/pgSQL: compiles a function's body to a flat list of instructions, in one pass. The SQL in it goes through the SQL parser.
//!
//! This resolves which variable a name *could* mean. Whether it does, or means a column, is the binder's decision ([`Variables`]).

mod blocks;
mod code;
mod conditions;
mod cursors;
mod fragments;
mod loops;
mod raise;
mod statements;
mod tokens;

use crate::Parsed;
use crate::ast::{Statement, TypeName};
use crate::lexer::{Kind, Token};
pub use code::*;
pub use conditions::{condition_codes, condition_name};
use orrery_base::{Governor, Result};
use orrery_types::SqlType;
use orrery_types::catalog::Function;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The names that a block, a loop or the function itself declares.
#[derive(Default)]
struct Scope {
    label: Option<String>,
    names: BTreeMap<String, VariableId>,
    /// Of a loop: where CONTINUE goes.
    next: Option<Label>,
    /// The depth of the control stack outside of it.
    depth: usize,
    /// The jumps that wait for the address of its end.
    exits: Vec<usize>,
}

struct Compiler<'a> {
    function: &'a Function,
    text: &'a str,
    governor: &'a Governor,
    /// Each with its line. The last is the end.
    tokens: Vec<(Token, u32)>,
    position: usize,
    program: Program,
    scopes: Vec<Scope>,
    /// How many entries the interpreter's control stack has at the next instruction.
    depth: usize,
    nesting: usize,
    /// The line and the kind of the statement that is being compiled.
    statement: (u32, &'static str),
}

/// Errors: 42601 and the like, with positions in the body; 54001.
pub fn compile(function: &Function, governor: &Governor) -> Result<Program> {
    let text = function.body.code();
    let tokens = tokens::tokenize(text, function.body.is_resolved(), governor)?;
    let (position, program, scopes, depth, nesting, statement) = Default::default();
    let mut compiler =
        Compiler { function, text, governor, tokens, position, program, scopes, depth, nesting, statement };
    compiler.declare_implicit();
    compiler.options()?;
    let label = compiler.label()?;
    compiler.block(label)?;
    compiler.accept(";");
    if compiler.peek().kind != Kind::End {
        return Err(compiler.unexpected());
    }
    Ok(compiler.program)
}

/// The program of a function in SQL: it runs the statements in order, and returns what the last one gives.
pub fn of_statements(function: &Function, statements: Vec<Parsed>) -> Program {
    let inputs = function.parameters.iter().enumerate().filter(|it| it.1.mode.is_input());
    let references: Vec<_> = inputs.map(|it| (Vec::new(), Reference::whole(it.0))).collect();
    let parameter = |place| Variable::new("", VariableType::Parameter(place));
    let mut program =
        Program { variables: (0..function.parameters.len()).map(parameter).collect(), ..Program::default() };
    let count = statements.len();
    for (id, mut parsed) in statements.into_iter().enumerate() {
        let is_result = id + 1 == count && !function.returns_void();
        if is_result && !function.is_set {
            limit_rows(&mut parsed, 1);
        }
        let op = if is_result { Op::ReturnQuery(Source::Static(id)) } else { Op::Perform(id) };
        program.code.push(Instruction { op, line: id as u32 + 1, kind: "" });
        program.sql.push(Sql { parsed: Ok(parsed), references: references.clone(), part: Vec::new() });
    }
    program
}

/// Stops a query after the rows that its caller looks at, so that it locks and computes no others.
pub fn limit_rows(parsed: &mut Parsed, row_count: u32) {
    use crate::ast::{Expr, ExprKind, Query, SetExpr};
    let Statement::Query(query @ Query { limit: None, body: SetExpr::Select(select), .. }) =
        &*parsed.statement
    else {
        return;
    };
    if !select.from.is_empty() {
        let limit = Some(Expr { kind: ExprKind::Number(row_count.to_string()), at: 0 });
        parsed.statement = Arc::new(Statement::Query(Query { limit, ..query.clone() }));
    }
}

/// Whether variables and parameters may stand in a statement of this kind.
pub fn takes_variables(statement: &Statement) -> bool {
    use Statement::{Call, CreateTableAs, Declare, Delete, Erase, Explain, Insert, Merge, Query, Update};
    match statement {
        CreateTableAs(create) => create.materialized.is_none(),
        _ => matches!(
            statement,
            Query(_)
                | Insert(_)
                | Update(_)
                | Delete(_)
                | Erase(_)
                | Merge(_)
                | Call(_)
                | Explain { .. }
                | Declare(_)
        ),
    }
}

impl Compiler<'_> {
    fn declare_implicit(&mut self) {
        let function = self.function;
        self.open_scope(Some(orrery_types::names::last(&function.name).to_owned()));
        for (place, parameter) in function.parameters.iter().enumerate() {
            let number = format!("${}", place + 1);
            self.declare(Variable::new(
                parameter.name.as_ref().unwrap_or(&number),
                VariableType::Parameter(place),
            ));
            self.scope().names.insert(number, place);
        }
        self.program.found = Some(self.declare_plain("found", SqlType::Bool));
        if function.result.is_polymorphic() {
            self.declare(Variable::new("$0", VariableType::Result));
        }
        for (name, which) in TRIGGER_VARIABLES.into_iter().filter(|_| function.returns_trigger()) {
            self.declare(Variable::new(name, VariableType::Trigger(which)));
        }
    }

    fn options(&mut self) -> Result<()> {
        while self.accept("#") {
            if self.accept("variable_conflict") {
                let choices = [
                    ("error", Conflict::Error),
                    ("use_variable", Conflict::UseVariable),
                    ("use_column", Conflict::UseColumn),
                ];
                self.program.conflict = self.expect_one(&choices)?;
            } else if self.accept("print_strict_params") {
                self.program.prints_strict_params = self.expect_one(&[("on", true), ("off", false)])?;
            } else {
                self.expect("option")?;
                self.expect("dump")?;
            }
        }
        Ok(())
    }

    fn scope(&mut self) -> &mut Scope {
        self.scopes.last_mut().expect("the function's own scope is never closed")
    }

    fn open_scope(&mut self, label: Option<String>) {
        self.scopes.push(Scope { label, depth: self.depth, ..Scope::default() });
    }

    /// Lets the jumps out of the innermost scope go to the next instruction.
    fn close_scope(&mut self) {
        let scope = self.scopes.pop().unwrap_or_default();
        self.depth = scope.depth;
        scope.exits.into_iter().for_each(|jump| self.patch(jump));
    }

    fn declare(&mut self, variable: Variable) -> VariableId {
        let id = self.program.variables.len();
        self.scope().names.insert(variable.name.clone(), id);
        self.program.variables.push(variable);
        id
    }

    fn declare_plain(&mut self, name: &str, ty: SqlType) -> VariableId {
        self.declare(Variable::new(name, VariableType::Named(TypeName::from(ty))))
    }

    fn here(&self) -> Label {
        Label { address: self.program.code.len(), depth: self.depth }
    }

    /// Appends an instruction and returns its address.
    fn emit(&mut self, op: Op) -> usize {
        let (line, kind) = self.statement;
        self.program.code.push(Instruction { op, line, kind });
        self.program.code.len() - 1
    }

    /// A jump whose target [`Compiler::patch`] sets later. `condition`: an expression, and whether to jump if it is true or if it is not.
    fn emit_jump(&mut self, condition: Option<(SqlId, bool)>) -> usize {
        self.emit(Op::Jump { condition, to: self.here() })
    }

    fn patch(&mut self, jump: usize) {
        let here = self.here();
        if let Op::Jump { to, .. } | Op::Next { end: to, .. } = &mut self.program.code[jump].op {
            *to = here;
        }
    }
}
