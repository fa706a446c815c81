//! The rows of `orrery.audit`, `orrery.audit_chain` and `orrery.audit_policy`, and the authors of row versions.

use super::{ViewRows, array, int, opt, sees_all_sessions, text, timestamp};
use crate::state::audit::chain::{Author, Block, Reader, hash_of};
use crate::state::audit::event::Event;
use crate::state::audit::policy::Policy;
use crate::statement::environment::StatementEnvironment;
use orrery_base::codec::Bytes;
use orrery_base::{Cx, Error, Result, Timestamp};
use orrery_parse::ast::AuditClass;
use orrery_sql::system::SystemViewKind;
use orrery_types::SqlType;
use orrery_types::datum::Datum;

/// Errors: 42501; XX001.
pub(super) async fn rows(
    environment: &StatementEnvironment,
    cx: &Cx,
    what: SystemViewKind,
    part: u64,
) -> Result<Option<ViewRows>> {
    if !sees_all_sessions(environment) {
        return Err(Error::denied("only superusers and members of pg_read_all_stats may read the audit log"));
    }
    let reader = reader(environment, cx).await?;
    Ok(match (what, reader.start_block.saturating_add(part)) {
        (SystemViewKind::Audit, number) if number < reader.head.next_block => {
            Some(entries(&reader.block(cx, number).await?, environment.settings.audit_after))
        }
        (SystemViewKind::AuditChain, _) if part == 0 => {
            let (entry_count, byte_count) = reader.verify(cx).await?;
            Some(vec![vec![
                int(entry_count),
                int(reader.head.entry_count),
                int(byte_count),
                hexadecimal(&reader.head.hash),
            ]])
        }
        (SystemViewKind::AuditPolicy, _) if part == 0 => {
            Some(policy(environment, &Policy::committed(&environment.db, cx).await?))
        }
        _ => None,
    })
}

/// See [`orrery_exec::SystemViews::author`].
pub(crate) async fn author(environment: &StatementEnvironment, cx: &Cx, at: Timestamp) -> Result<[Datum; 2]> {
    let author = Author::at(cx, &reader(environment, cx).await?.txn, at.0).await?;
    Ok(author.map_or([Datum::Null, Datum::Null], |it| [text(it.role), int(it.txn)]))
}

/// A statement reads one state of the log, however often it looks.
async fn reader<'a>(environment: &'a StatementEnvironment, cx: &Cx) -> Result<&'a Reader> {
    if let Some(known) = environment.audit.get() {
        return Ok(known);
    }
    let reader = Reader::open(&environment.db, cx, environment.settings.audit_after).await?;
    Ok(environment.audit.get_or_init(|| Box::new(reader)))
}

fn unless_empty(value: &str) -> Datum {
    opt(Some(value).filter(|it| !it.is_empty()))
}

fn hexadecimal(hash: &Bytes) -> Datum {
    unless_empty(super::hexadecimal(&hash.0).trim_start_matches("\\x"))
}

fn entries(block: &Block, after: u64) -> ViewRows {
    let hash = hexadecimal(&hash_of(&block.bytes));
    let unless_zero = |value: u64| if value == 0 { Datum::Null } else { int(value) };
    let row = |(id, event): (u64, &Event)| {
        let (subject, actor) = (&event.subject, &event.subject.actor);
        vec![
            int(id),
            timestamp(event.time),
            text(subject.kind.name()),
            unless_empty(&actor.role),
            unless_empty(&actor.login),
            unless_empty(&actor.address),
            unless_zero(actor.session),
            unless_zero(block.batch.node),
            unless_zero(event.txn),
            array(SqlType::Text, subject.tables.iter().map(text)),
            unless_empty(&subject.statement),
            unless_empty(&subject.detail),
            opt(subject.outcome.as_ref().map(|it| String::from_utf8_lossy(it))),
            int(event.calls),
            event.rows.map_or(Datum::Null, int),
            hash.clone(),
        ]
    };
    (block.header.entries_before..=u64::MAX)
        .skip(1)
        .zip(&block.batch.events)
        .filter(|it| it.0 > after)
        .map(row)
        .collect()
}

fn policy(environment: &StatementEnvironment, policy: &Policy) -> ViewRows {
    let (catalog, mut rows) = (&environment.catalog, Vec::new());
    let tables = policy.tables.iter().filter_map(|(id, classes)| {
        Some((text(catalog.shown_name(&catalog.table_by_id(*id)?.name)), *classes))
    });
    for (relation, classes) in [(Datum::Null, policy.classes)].into_iter().chain(tables) {
        let chosen = AuditClass::ALL.into_iter().filter(|it| classes & *it as u8 != 0);
        rows.extend(
            chosen
                .map(|it| vec![text(it.name()), relation.clone(), Datum::Int4(policy.retention_days as i32)]),
        );
    }
    rows
}
