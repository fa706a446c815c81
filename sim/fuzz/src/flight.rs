//! Calls of Flight SQL, the advisor and reflection, with their bodies changed, and with calls abandoned or left open beside others.

use crate::mock::OnTheSpot;
use crate::served::Fixture;
use crate::{Tally, mutate};
use orrery_base::Result;
use orrery_base::rng::Rng;
use orrery_engine::Field;
use orrery_flight::grpc::{Deframer, Method, frame};
use orrery_flight::ipc_out::{batch_messages, record_batch, schema_message, schema_of};
use orrery_flight::protobuf::Message;
use orrery_flight::{Conversation, Event};
use orrery_gateway::served::ServedSession;
use orrery_types::columns::{Batch, array_of};
use orrery_types::datum::Datum;
use orrery_types::{SqlType, text};

const QUERIES: &[&str] =
    &["table t", "select * from generate_series(1, 99000)", "update t set a = 'b' returning *", "table u"];
const METADATA: &[&str] =
    &["CommandGetTables", "CommandGetSqlInfo", "CommandGetPrimaryKeys", "CommandGetImportedKeys"];
const VALUES: &[(SqlType, &str)] = &[
    (SqlType::Text, "é"),
    (SqlType::Bool, "t"),
    (SqlType::Int8, "7"),
    (SqlType::Decimal { precision: 5, scale: 2 }, "1.50"),
    (SqlType::Timestamptz, "2024-02-29"),
    (SqlType::Time, "01:02"),
    (SqlType::Interval, "1 day"),
];

/// One iteration.
///
/// # Errors
/// A finding.
pub fn iteration(rng: &mut Rng, tally: &mut Tally) -> Result<(), String> {
    Fixture::judge(tally, async |fixture| {
        let (mut conversation, mut codes) =
            (Conversation::new(ServedSession::new(fixture.client()?), 0), Vec::new());
        for id in 0..16 {
            // The first call prepares the statement with the handle 1.
            let (method, messages) = request(if id == 0 { 0 } else { rng.below(14) }, rng)?;
            let mut body: Vec<u8> = messages.iter().flat_map(|it| frame(&it.0)).collect();
            if rng.chance(1, 3) {
                mutate::bytes(&mut body, usize::MAX, rng);
            }
            let outcome = call(&mut conversation, (id, method), &body, rng.below(8)).await;
            if outcome.is_err() || rng.chance(4, 5) {
                codes.extend(
                    conversation.step(id, method, Event::Close).await.err().map(|it| it.code().to_string()),
                );
            }
            codes.push(outcome.map_or_else(|it| it.code().to_string(), |()| "answered".to_owned()));
        }
        Ok(codes)
    })
}

async fn call(
    conversation: &mut Conversation<OnTheSpot>,
    (id, method): (u32, Method),
    body: &[u8],
    pull_count: u64,
) -> Result<()> {
    let mut deframer = Deframer::new(method);
    for piece in body.chunks(50) {
        deframer.push(piece);
        while let Some(message) = deframer.message()? {
            conversation.step(id, method, Event::Message(message)).await?;
        }
    }
    deframer.finish()?;
    for _ in 0..pull_count {
        conversation.step(id, method, Event::Pull).await?;
    }
    Ok(())
}

fn request(kind: u64, rng: &mut Rng) -> Result<(Method, Vec<Message>)> {
    let (new, handle) = (Message::new, |it: u64| Message::new().bytes(1, it.to_be_bytes()));
    let descriptor = |name, command: Message| new().bytes(2, command.packed_as(name));
    let action = |name, body: Message| {
        (
            Method::DoAction,
            vec![new().bytes(1, name).bytes(2, body.packed_as(&format!("Action{name}Request")))],
        )
    };
    let info = |name, command| (Method::GetFlightInfo, vec![descriptor(name, command)]);
    Ok(match kind {
        0 => action("CreatePreparedStatement", new().bytes(1, "insert into t (a) values ($1)")),
        1 => action("BeginTransaction", new()),
        2 => action("EndTransaction", handle(2 + rng.below(3)).integer(2, 1 + rng.below(2) as i64)),
        3 | 4 => info("CommandStatementQuery", new().bytes(1, rng.pick(QUERIES))),
        5 => info("CommandPreparedStatementQuery", handle(1)),
        6 => info(*rng.pick(METADATA), new().bytes(3, "t").integer(5, 1)),
        7 => (Method::DoGet, vec![handle(2 + rng.below(3))]),
        8 => (Method::Reflection, vec![new().bytes(7, ""), new().bytes(4, "orrery.v1.Advisor")]),
        9 => (Method::Advisor(0), vec![new().integer(1, 3)]),
        10 => upload(descriptor("CommandPreparedStatementQuery", handle(1)), 1, rng)?,
        11 => upload(descriptor("CommandPreparedStatementUpdate", handle(1)), 2, rng)?,
        _ => upload(
            descriptor(
                "CommandStatementIngest",
                new().bytes(1, new().integer(1, 1).integer(2, 3)).bytes(2, "u"),
            ),
            2,
            rng,
        )?,
    })
}

fn upload(descriptor: Message, row_count: usize, rng: &mut Rng) -> Result<(Method, Vec<Message>)> {
    let (ty, value) = *rng.pick(VALUES);
    let columns = vec![array_of(&[text::parse(value, ty)?, Datum::Null][..row_count], ty)?];
    let fields = [Field { name: "a".to_owned(), ty }];
    let batch = record_batch(&Batch { columns, row_count }, &fields, &schema_of(&fields))?;
    let first = schema_message(batch.schema_ref()).bytes(1, descriptor);
    Ok((Method::DoPut, [first].into_iter().chain(batch_messages(&batch)?).collect()))
}
