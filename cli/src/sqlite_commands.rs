//! What to tell somebody who types a dot command of SQLite's shell.

use crate::error::ShellError;

/// The error for a line that begins with a dot. `text` is what follows the dot.
pub fn refusal(text: &str) -> ShellError {
    let name = text.split([' ', '\t', ';']).next().unwrap_or_default();
    let advice = match name {
        "tables" => "Use \\dt.",
        "schema" | "fullschema" => {
            "Use \\d NAME for one table, or run `orrery export DB` for a script of everything."
        }
        "indexes" | "indices" => "Use \\di.",
        "databases" => "Use \\conninfo.",
        "quit" | "exit" | "q" => "Use \\q.",
        "read" => "Use \\i FILE.",
        "output" => "Use \\o FILE.",
        "once" => "End the statement with \\g FILE.",
        "mode" | "separator" => "Use \\format table, csv, json or jsonl, or \\x for a line a column.",
        "header" | "headers" => "Headers are on. Use \\t to leave them out.",
        "nullvalue" => "Use \\pset null TEXT.",
        "timer" => "Use \\timing.",
        "timeout" => "Use SET lock_timeout.",
        "eqp" | "explain" => "Put EXPLAIN before the statement.",
        "print" => "Use \\echo TEXT.",
        "shell" | "system" => "Use \\! COMMAND.",
        "cd" => "Use \\cd FOLDER.",
        "import" => "Use \\copy TABLE FROM FILE CSV HEADER, or run `orrery import DB TABLE FILE`.",
        "dump" => "Run `orrery export DB`.",
        "backup" | "save" | "clone" => "Run `orrery backup DB TARGET`.",
        "open" => "Leave with \\q and run `orrery DB`. `orrery import DB FILE` takes over a SQLite file.",
        _ => "Commands begin with a backslash here, and \\? lists them.",
    };
    ShellError::Usage(format!(".{name} is written as a command of SQLite's shell\nHINT:  {advice}"))
}
