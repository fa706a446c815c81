//! Finds the triggers and rules that Orrery creates but refuses to run. Trying the schema does not show them, and neither does a
//! rehearsal: the application's writes would only fail after the switch.

use super::source::Source;
use super::sql::{number, select};
use orrerydb::Result;

/// The body is searched as text, without its comments and strings. A partition's copy of its table's trigger is not named again.
const TRIGGERS: &str = r"SELECT tgrelid, format('trigger %I on %s reads %s of its row', tgname, tgrelid::regclass, lower(field[1]))
    FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid,
        regexp_replace(prosrc, '--[^\n]*|/\*([^*]|\*+[^*/])*\*+/|''[^'']*''', ' ', 'g') code,
        regexp_match(code, '\m(?:old|new)\s*\.\s*(ctid|xmin|xmax|cmin|cmax|tableoid)\M', 'i') field
    WHERE field IS NOT NULL AND tgenabled IN ('O', 'A')
    AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = tgrelid AND attnum > 0 AND attname = lower(field[1]))
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_trigger'::regclass AND objid = t.oid AND deptype = 'P')";

/// The event 2 is UPDATE, and 4 is DELETE. The actions c, n and d are CASCADE, SET NULL and SET DEFAULT.
const RULES: &str = "SELECT conrelid, format('the action of foreign key %I fires rule %I on %s', conname, rulename, conrelid::regclass)
    FROM pg_constraint JOIN pg_rewrite ON ev_class = conrelid
    WHERE contype = 'f' AND ev_enabled IN ('O', 'A')
    AND (ev_type = '4' AND confdeltype = 'c' OR ev_type = '2' AND (confdeltype IN ('n', 'd') OR confupdtype IN ('c', 'n', 'd')))";

/// Describes those of the selected tables.
pub fn find(source: &mut Source<'_>) -> Result<Vec<String>> {
    let selected = source.scope()?.relations;
    let mut findings = Vec::new();
    for [table, cause] in select(&mut source.client, &format!("{TRIGGERS} UNION {RULES} ORDER BY 2"))? {
        if selected.contains(&number::<u32>(&table)?) {
            findings
                .push(format!("{cause}: such writes will fail in the target, even with --skip-unsupported"));
        }
    }
    Ok(findings)
}
