//! Answers one guest's session in the owner. To the engine it is an embedded session.

use super::callbacks::{GuestDriver, GuestLine};
use super::gate::handed_over;
use super::owner::Admitted;
use super::postgres::{ThreadHost, Wire};
use crate::key_value::ServedPairs;
use crate::registered_frames::FrameTable;
use crate::{CheckSummary, Database, Durability, self_wait};
use orrery_base::{Error, Result};
use orrery_drivers::sockets::Socket;
use orrery_engine::{SentState, Session};
use orrery_wire::attach::sharing::{self, Callback, FrameOutline, Interjection, Question, Request, State};
use orrery_wire::attach::{Calls, Codec, Columns, Values, encoded, write_answer};
use std::sync::Arc;

/// Returns when the guest has left or was dismissed.
pub(super) fn serve(admitted: &Admitted<'_>, session: Session, socket: &Arc<Socket>) {
    let line = GuestLine::new(socket.clone());
    let guest = Arc::downgrade(&line);
    session.on_routine(move || guest.upgrade().map_or(Ok(()), |line| line.announce_routine()));
    let database = &admitted.database;
    let driver = Arc::new(GuestDriver { disk: database.0.driver.clone(), guest: Arc::downgrade(&line) });
    let mut served = GuestSession {
        calls: Calls::default(),
        pairs: ServedPairs::new(database.0.clone(), None),
        host: ThreadHost::new(driver, Wire::new(socket.clone())),
        session,
        database,
        line: line.clone(),
        sent: SentState::default(),
        state: State::default(),
        block: None,
    };
    let Err(reason) = served.converse(admitted);
    // The guest may be the one that has ended it.
    drop(line.send(&sharing::farewell(&reason)));
}

struct GuestSession<'d> {
    calls: Calls,
    pairs: ServedPairs,
    host: ThreadHost,
    session: Session,
    database: &'d Database,
    line: Arc<GuestLine>,
    sent: SentState,
    /// What the guest was told last.
    state: State,
    block: Option<bool>,
}

impl GuestSession<'_> {
    /// Errors: why it has ended. That is 57P03 only if every call that has run was answered (OWNER2).
    fn converse(&mut self, admitted: &Admitted<'_>) -> Result<std::convert::Infallible> {
        let gate = &admitted.owner.gate;
        let mut pass = None;
        self.line.send(&sharing::welcome(&admitted.key))?;
        loop {
            let question = self.line.next_question();
            if gate.is_closed() {
                return Err(handed_over());
            }
            let question = question?;
            self.session.mailbox().end().map_or(Ok(()), Err)?;
            if pass.is_none() {
                pass = Some(gate.enter()?);
            }
            let answer = self.answer(question);
            if answer.is_err() && gate.is_closed() {
                return Err(super::cut_off());
            }
            self.send_answer(answer)?;
            let has_state = self.state.has_transaction_state || self.state.has_session_state;
            if !has_state && self.calls.holds_nothing() && self.pairs.holds_nothing() {
                pass = None;
            }
        }
    }

    fn send_answer(&mut self, answer: Result<Vec<u8>>) -> Result<()> {
        let state = match self.session.portable_changes(&mut self.sent) {
            Some((changes, attachment)) => {
                self.block = self.session.transaction_status();
                State {
                    changes,
                    has_transaction_state: attachment.has_transaction_state,
                    has_session_state: attachment.has_session_state,
                }
            }
            // A COPY FROM has the session until it ends.
            None => State { has_transaction_state: self.block.is_some(), ..self.state.clone() },
        };
        let mut output =
            if state == self.state { Vec::new() } else { Interjection::State(state.clone()).to_bytes()? };
        self.state = state;
        write_answer(&mut output, self.block, answer)?;
        self.line.send(&output)
    }

    fn answer(&mut self, question: Question) -> Result<Vec<u8>> {
        match question {
            Question::Request(request) => self.grant(request),
            Question::Call(received) => {
                let answer =
                    crate::runner::complete(self.calls.answer(&self.session, &mut self.host, received));
                match &mut self.host.self_wait {
                    Some(detector) => detector.explain(answer),
                    None => answer,
                }
            }
        }
    }

    fn grant(&mut self, request: Request) -> Result<Vec<u8>> {
        let guest = Arc::downgrade(&self.line);
        match request {
            Request::Begin { durability, portable } => {
                self.session.set_durability(match durability {
                    sharing::Durability::Full => Durability::Full,
                    sharing::Durability::Interval { ms } => Durability::Interval { ms },
                    sharing::Durability::None => Durability::None,
                });
                self.pairs = ServedPairs::new(self.database.0.clone(), self.session.commit_durability());
                self.session.resume(&portable, &mut self.sent).map(encoded)
            }
            Request::SetThread { thread } => {
                self.session.set_thread(thread);
                self.host.self_wait = Some(self_wait::Detector::new(self.session.database(), thread));
                Ok(encoded(()))
            }
            Request::CreateFunction { signature, number } => {
                let call = move |arguments: Vec<_>| {
                    let result: Values = GuestLine::call(
                        &guest,
                        Callback::Function { number, arguments: Values::of(&arguments) },
                    )?;
                    result
                        .datums()?
                        .pop()
                        .ok_or_else(|| Error::internal("a guest's function has returned nothing"))
                };
                self.session.create_function(&signature, Box::new(call)).map(encoded)
            }
            Request::SetFrame { name, frame: None } => self.session.set_frame(&name, None).map(encoded),
            Request::SetFrame {
                name,
                frame: Some(FrameOutline { number, fields, row_count, chunk_count }),
            } => {
                let read = move |chunk, columns: &[usize]| {
                    GuestLine::call::<Columns>(
                        &guest,
                        Callback::FrameChunk { number, chunk, columns: columns.to_vec() },
                    )?
                    .batch()
                };
                let table = FrameTable {
                    fields: Arc::new(Codec::unpack(fields)?),
                    row_count,
                    chunks: 0..chunk_count,
                    is_divisible: false,
                    read: Arc::new(read),
                };
                self.session.set_frame(&name, Some(Arc::new(table))).map(encoded)
            }
            Request::KeyValue(request) => self.pairs.answer(request),
            Request::Check { only_damage } => {
                let (summary, findings) =
                    if only_damage { self.database.check_for_damage() } else { self.database.check() }?;
                let CheckSummary {
                    tree_count,
                    entry_count,
                    page_count,
                    free_unit_count,
                    held_unit_count,
                    finding_count,
                } = summary;
                let findings =
                    Vec::from_iter(findings.into_iter().map(|finding| (finding.place, finding.message)));
                Ok(encoded((
                    vec![
                        tree_count,
                        entry_count,
                        page_count,
                        free_unit_count,
                        held_unit_count,
                        finding_count,
                    ],
                    findings,
                )))
            }
            Request::StateHash => self.database.state_hash().map(encoded),
            Request::SetDefaultLayout { layout } => self.database.set_default_layout(&layout).map(encoded),
        }
    }
}
