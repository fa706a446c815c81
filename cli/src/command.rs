//! The backslash commands: their words, as psql has them.

use crate::error::{Result, ShellError};
use crate::format::{Expanded, Format};
use crate::lists::List;

/// Where `\echo` and the like write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Echo {
    /// Standard output.
    Out,
    /// Where results go.
    Results,
    /// Standard error.
    Errors,
}

/// A parsed backslash command.
#[derive(Clone, Debug, PartialEq)]
pub enum Command {
    /// `\d`, `\dt [PATTERN]`: list the tables.
    ListTables(Option<String>),
    /// `\di [NAME]`: list the indexes, of one table if it is named.
    ListIndexes(Option<String>),
    /// `\d[+] NAME`: the columns, indexes and constraints of a table, or of all that fit a pattern.
    Describe(String, bool),
    /// `\dn`, `\df` and the like, with a pattern and with comments.
    List(List, Option<String>, bool),
    /// `\sf`, `\sv`: the text that makes a function or a view.
    Definition(&'static str, String),
    /// `\timing [on|off]`: show times; `None` switches.
    Timing(Option<bool>),
    /// `\i FILE`: run a script; `\ir`: named from where this one is.
    Include(String, bool),
    /// `\format NAME`: how results are written.
    Format(Format),
    /// `\x [on|off|auto]`
    Expanded(Option<Expanded>),
    /// `\t [on|off]`: rows only.
    TuplesOnly(Option<bool>),
    /// `\a`: columns aligned or not.
    Aligned,
    /// `\pset NAME [VALUE]`
    Set(String, Option<String>),
    /// `\g`, `\gx`: run what was typed; to a file, or `|program`, if one is named.
    Run(bool, Option<String>),
    /// `\watch [SECONDS]`: run it again and again.
    Watch(f64),
    /// `\e [FILE]`: edit what was typed.
    Edit(Option<String>),
    /// `\p`: show it.
    Print,
    /// `\r`: forget it.
    Reset,
    /// `\s`: what was typed before.
    History,
    /// `\o [FILE]`: where results go.
    Output(Option<String>),
    /// `\copy …`: COPY with files of this side.
    Copy(String),
    /// `\echo`, `\qecho`, `\warn`; with a line end or not.
    Echo(Echo, String, bool),
    /// `\set [NAME [VALUE]]`
    Variable(Option<(String, String)>),
    /// `\unset NAME`
    Unset(String),
    /// `\if`, `\elif`, `\else`, `\endif`
    If(String),
    /// See [`Command::If`].
    Elif(String),
    /// See [`Command::If`].
    Else,
    /// See [`Command::If`].
    Endif,
    /// `\! COMMAND`
    System(String),
    /// `\cd [FOLDER]`
    ChangeFolder(String),
    /// `\ask QUESTION`; `\ask!` runs the query without a confirmation.
    Ask(String, bool),
    /// `\conninfo`
    ConnectionInfo,
    /// `\restrict KEY`, at the head of a dump: no other command until `\unrestrict KEY`, so that no table's content can be one.
    Restrict(String),
    /// `\unrestrict KEY`
    Unrestrict(String),
    /// `\h [STATEMENT]`: explain a statement, or list them.
    StatementHelp(String),
    /// `\?`: list the commands.
    Help,
    /// `\q`: leave.
    Quit,
}

/// What `\?` prints.
pub const HELP: &str = "\
Tables and the like (a name may be a pattern with * and ?; + shows comments, too)
  \\d            list the tables
  \\d NAME       describe a table: columns, indexes, constraints, who refers to it
  \\dt \\dv \\dm   tables, views, materialized views        \\di [TABLE]  indexes
  \\ds \\df \\dT   sequences, functions, types              \\dD \\dn \\dx  domains, schemas, extensions
  \\sf \\sv NAME  the text of a function, of a view         \\l           databases
  \\du           roles                                    \\dp          owners, privileges and policies
What was typed
  \\g [FILE]     run it (as ; does), results to FILE       \\gx          run it, a line a column
  \\e            edit it in $EDITOR                         \\p \\r        show it, forget it
  \\watch [S]    run it every S seconds, until Ctrl-C       \\s           what was typed before
Input and output
  \\i FILE       run a script (\\ir: beside this one)        \\o [FILE]    results to FILE, or |program
  \\copy …       COPY from or to a file of this computer    \\echo TEXT   write a text
  \\format NAME  write results as table, csv, json or jsonl
  \\x [on|off|auto]  a line a column       \\t  rows only       \\a  unaligned       \\pset null TEXT
  \\timing       show how long each statement takes, or stop showing it (on, off)
The rest
  \\h [STATEMENT]   how a statement is written, or the list of all
  \\ask QUESTION    have a language model write the query; it runs read-only if you agree (\\ask!: at once)
  \\set NAME VALUE  then :NAME, :'NAME' in statements       \\if \\elif \\else \\endif
  \\! COMMAND    run a program          \\cd FOLDER           \\conninfo     which database this is
  \\q            leave (quit, exit)
A statement ends with ; and may span lines. Ctrl-C cancels it. Tab completes keywords, tables and columns.
";

/// Parses the text after the backslash.
///
/// # Errors
/// A command that is not known, or whose argument is missing or superfluous.
pub fn parse(text: &str) -> Result<Command> {
    let (name, rest) = match text.split_once(char::is_whitespace) {
        Some((name, rest)) => (name, rest.trim()),
        None => (text, ""),
    };
    let arguments = arguments(rest);
    let first = arguments.first().map(String::as_str);
    let unknown = || ShellError::Usage(format!("\\{text}: no such command; \\? lists them"));
    if let Some(command) = of_catalog(name, rest) {
        return Ok(command);
    }
    Ok(match (name, first) {
        ("timing", None) => Command::Timing(None),
        ("timing", Some("on")) => Command::Timing(Some(true)),
        ("timing", Some("off")) => Command::Timing(Some(false)),
        ("i" | "include", Some(file)) => Command::Include(file.to_string(), false),
        ("ir" | "include_relative", Some(file)) => Command::Include(file.to_string(), true),
        ("restrict", Some(key)) => Command::Restrict(key.to_string()),
        ("unrestrict", Some(key)) => Command::Unrestrict(key.to_string()),
        ("format", name) => parse_format(name.unwrap_or_default())?,
        ("x", None) => Command::Expanded(None),
        ("x", Some("auto")) => Command::Expanded(Some(Expanded::Auto)),
        ("x", Some("on")) => Command::Expanded(Some(Expanded::On)),
        ("x", Some("off")) => Command::Expanded(Some(Expanded::Off)),
        ("t", None) => Command::TuplesOnly(None),
        ("t", Some("on")) => Command::TuplesOnly(Some(true)),
        ("t", Some("off")) => Command::TuplesOnly(Some(false)),
        ("a", None) => Command::Aligned,
        ("pset", Some(name)) => Command::Set(name.to_string(), arguments.get(1).cloned()),
        ("g", _) => Command::Run(false, whole(rest)),
        ("gx", _) => Command::Run(true, whole(rest)),
        ("watch", seconds) => {
            Command::Watch(seconds.map_or(Ok(2.0), |it| it.parse().map_err(|_| unknown()))?)
        }
        ("e" | "edit", file) => Command::Edit(file.map(str::to_string)),
        ("p" | "print", None) => Command::Print,
        ("r" | "reset", None) => Command::Reset,
        ("s", None) => Command::History,
        ("o" | "out", _) => Command::Output(whole(rest)),
        ("ask" | "ask!", _) => Command::Ask(rest.to_string(), name == "ask!"),
        ("copy", Some(_)) => Command::Copy(rest.to_string()),
        ("echo", _) => echo(Echo::Out, &arguments),
        ("qecho", _) => echo(Echo::Results, &arguments),
        ("warn", _) => echo(Echo::Errors, &arguments),
        ("set", None) => Command::Variable(None),
        ("set", Some(name)) => Command::Variable(Some((name.to_string(), arguments[1..].concat()))),
        ("unset", Some(name)) => Command::Unset(name.to_string()),
        ("if", condition) => Command::If(condition.unwrap_or_default().to_string()),
        ("elif", condition) => Command::Elif(condition.unwrap_or_default().to_string()),
        ("else", None) => Command::Else,
        ("endif", None) => Command::Endif,
        ("!", _) => Command::System(rest.to_string()),
        ("cd", folder) => Command::ChangeFolder(folder.unwrap_or_default().to_string()),
        ("conninfo", None) => Command::ConnectionInfo,
        ("c" | "connect", _) => {
            return Err(ShellError::Usage(format!(
                "\\{text}: a shell has one database; leave it (\\q) and open the other"
            )));
        }
        ("h" | "help", _) => Command::StatementHelp(rest.to_string()),
        ("?", _) => Command::Help,
        ("q" | "quit", None) => Command::Quit,
        _ => return Err(unknown()),
    })
}

/// `\d` and the like.
fn of_catalog(name: &str, rest: &str) -> Option<Command> {
    let pattern = whole(rest.trim_end_matches(';'));
    let (plain, has_more) = match name.strip_suffix('+') {
        Some(plain) => (plain, true),
        None => (name, false),
    };
    // Whether system objects are listed as well, a pattern says.
    let plain = plain.strip_suffix('S').unwrap_or(plain);
    let list = |list| Some(Command::List(list, pattern.clone(), has_more));
    match plain {
        "d" => match pattern {
            None => Some(Command::ListTables(None)),
            Some(name) => Some(Command::Describe(name, has_more)),
        },
        "dt" => Some(Command::ListTables(pattern)),
        "di" => Some(Command::ListIndexes(pattern)),
        "dn" => list(List::Schemas),
        "du" | "dg" => list(List::Roles),
        "dp" | "z" => list(List::Privileges),
        "dv" => list(List::Views),
        "dm" => list(List::MaterializedViews),
        "ds" => list(List::Sequences),
        "df" => list(List::Functions),
        "dT" => list(List::Types),
        "dD" => list(List::Domains),
        "dx" => list(List::Extensions),
        "l" | "list" => list(List::Databases),
        "sf" => pattern.map(|name| Command::Definition("pg_get_functiondef('{}'::regproc)", name)),
        "sv" => pattern.map(|name| Command::Definition("pg_get_viewdef('{}'::regclass, true)", name)),
        _ => None,
    }
}

fn parse_format(name: &str) -> Result<Command> {
    let format = <Format as clap::ValueEnum>::from_str(name, true);
    format.map(Command::Format).map_err(|_| ShellError::Usage("\\format table|csv|json|jsonl".into()))
}

fn echo(to: Echo, arguments: &[String]) -> Command {
    let has_end = arguments.first().is_none_or(|first| first != "-n");
    Command::Echo(to, arguments[usize::from(!has_end)..].join(" "), has_end)
}

fn whole(rest: &str) -> Option<String> {
    (!rest.is_empty()).then(|| rest.to_string())
}

/// Words, and texts in single quotes (`''` is one, `\n` a line end); a quoted name stays in its quotes.
fn arguments(rest: &str) -> Vec<String> {
    let (mut all, mut current, mut is_begun) = (Vec::new(), String::new(), false);
    let mut chars = rest.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\'' => {
                is_begun = true;
                while let Some(c) = chars.next() {
                    match c {
                        '\'' if chars.next_if_eq(&'\'').is_none() => break,
                        '\\' => match chars.next() {
                            Some('n') => current.push('\n'),
                            Some('t') => current.push('\t'),
                            other => current.extend(other),
                        },
                        c => current.push(c),
                    }
                }
            }
            '"' => {
                is_begun = true;
                current.push(c);
                for c in chars.by_ref() {
                    current.push(c);
                    if c == '"' {
                        break;
                    }
                }
            }
            c if c.is_whitespace() => {
                if std::mem::take(&mut is_begun) {
                    all.push(std::mem::take(&mut current));
                }
            }
            c => {
                is_begun = true;
                current.push(c);
            }
        }
    }
    if is_begun {
        all.push(current);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: Command) {
        assert_eq!(parse(text).unwrap(), expected, "{text}");
    }

    #[test]
    fn commands() {
        let text = |text: &str| Some(text.to_string());
        check("d", Command::ListTables(None));
        check("d flights;", Command::Describe("flights".into(), false));
        check("d+ \"My table\"", Command::Describe("\"My table\"".into(), true));
        check("dt s*", Command::ListTables(text("s*")));
        check("di", Command::ListIndexes(None));
        check("di t", Command::ListIndexes(text("t")));
        check("df+ f*", Command::List(List::Functions, text("f*"), true));
        check("timing", Command::Timing(None));
        check("timing off", Command::Timing(Some(false)));
        check("i  'my script.sql'", Command::Include("my script.sql".into(), false));
        check("format JSONL", Command::Format(Format::Jsonl));
        check("restrict aB1", Command::Restrict("aB1".into()));
        check("set n 'it''s ' 5", Command::Variable(Some(("n".into(), "it's 5".into()))));
        check("echo -n a  'b  c'", Command::Echo(Echo::Out, "a b  c".into(), false));
        check("gx", Command::Run(true, None));
        check("g |sort -n", Command::Run(false, text("|sort -n")));
        check("?", Command::Help);
        check("q", Command::Quit);
        for bad in ["", "nonsense", "i", "timing maybe", "format", "q now", "format xml", "watch soon"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
