//! The connections that carry Raft's messages. Each node calls every other twice, and only sends on those
//! connections: one *lane* is for entries and snapshots, the other for heartbeats and votes, which must not wait
//! for them. An earlier release has a single lane, with only the first group's messages.
//!
//! Whatever has gathered while one write was under way goes with the next. What cannot be sent is dropped, and Raft
//! is told: it sends again what is still needed, and bounds what is under way.

use super::ClusterNode;
use super::calls::{CALL_TIME, Call, Purpose, broken, push_frame, read_frame, timed_out};
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, stored};
use orrery_engine::Mailbox;
use orrery_store::{Envelope, Member, NodeNumber};
use orrery_wire::CancelKey;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Notify;

/// Bytes that wait in one lane: more than Raft's window.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// For one write of [`BUFFER_BYTES`]: a node that takes nothing for so long is stopped, or cut off.
const WRITE_TIME: Duration = Duration::from_secs(30);
const BUFFER_BYTES: usize = 256 << 10;
const PAUSE: Duration = Duration::from_millis(100);
const PING_PAUSE: Duration = Duration::from_millis(250);
/// A process that has been silent for so long may be replaced by another with its number.
const REPLACEABLE_MICROS: Micros = 2_000_000;
/// A clock that differs by more is reported.
const CLOCK_DIFFERENCE_MICROS_MAX: Micros = 5_000_000;

/// Of an earlier release: the version of the messages; the caller's number and address, and whom it believes to call.
type Greeting = (u32, ((u32, String), u32));

enum Frame {
    Message {
        group: u64,
        envelope: Envelope,
    },
    Ping {
        cluster: u64,
        clock: Micros,
    },
    /// A balancer may send a client's request to any node, and its statement may run on yet another.
    Cancel {
        process: u32,
        secret: Vec<u8>,
    },
    Shards {
        group: u64,
        message: orrery_shard::Message,
    },
}
stored!(enum Frame { 1 = Message { group, envelope }, 2 = Ping { cluster, clock }, 3 = Cancel { process, secret }, 4 = Shards { group, message } });

#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Caller {
    number: NodeNumber,
    address: String,
    instance: u64,
    is_bulk: bool,
    client_address: Option<String>,
    /// Release 0.1.0 does not say.
    flight_uri: Option<String>,
}

/// By the other nodes' numbers.
#[derive(Default)]
pub(super) struct Links(Mutex<BTreeMap<NodeNumber, Arc<Link>>>);

#[derive(Default)]
pub(super) struct Link {
    /// By [`Envelope::is_bulk`].
    lanes: [Lane; 2],
    /// What it said of itself when it last called.
    caller: Mutex<Option<Caller>>,
    /// Another process has its number now, so the connections to the one before are dead.
    is_replaced: Notify,
    incoming_count: AtomicUsize,
    /// When its last ping came.
    pinged_at: AtomicU64,
}

#[derive(Default)]
struct Lane {
    waiting: Mutex<Vec<u8>>,
    has_news: Notify,
    /// It has called again: its connection before is dead.
    has_called: Notify,
}

impl Lane {
    fn push(&self, frame: &Frame) {
        let mut waiting = lock(&self.waiting);
        if waiting.len() < WAITING_BYTES_MAX {
            push_frame(&mut waiting, |bytes| frame.put(bytes));
            self.has_news.notify_one();
        }
    }
}

impl ClusterNode {
    /// Passes a group's messages on, until its member halts.
    pub(super) async fn send_all(self: &Arc<Self>, group: u64, member: &Member) {
        while let Ok(envelopes) = member.outgoing().await {
            for envelope in envelopes {
                self.link(envelope.recipient()).lanes[usize::from(envelope.is_bulk())]
                    .push(&Frame::Message { group, envelope });
            }
        }
    }

    pub(super) fn send_to_shards(
        self: &Arc<Self>,
        to: NodeNumber,
        group: u64,
        message: orrery_shard::Message,
    ) {
        self.link(to).lanes[usize::from(message.is_bulk())].push(&Frame::Shards { group, message });
    }

    pub(crate) fn cancel_elsewhere(&self, key: &CancelKey) {
        // Anybody may send a request, so it must not fill the lane of the heartbeats.
        let frame =
            Frame::Cancel { process: key.process, secret: key.secret.iter().take(33).copied().collect() };
        lock(&self.links.0).values().for_each(|link| link.lanes[0].push(&frame));
    }

    /// `None` until that node has called, and for an earlier release.
    pub(crate) fn client_address_of(&self, number: NodeNumber) -> Option<String> {
        if number == self.number {
            return self.client_address.clone();
        }
        let link = lock(&self.links.0).get(&number).cloned()?;
        lock(&link.caller).as_ref()?.client_address.clone()
    }

    /// The same for its Flight port, if it has one.
    pub(crate) fn flight_uri_of(&self, number: NodeNumber) -> Option<String> {
        if number == self.number {
            return self.flight_uri.clone();
        }
        let link = lock(&self.links.0).get(&number).cloned()?;
        lock(&link.caller).as_ref()?.flight_uri.clone()
    }

    /// Changes with each ping from that node.
    pub(super) fn last_ping(self: &Arc<Self>, number: NodeNumber) -> Micros {
        self.link(number).pinged_at.load(Ordering::Relaxed)
    }

    pub(super) async fn serve_earlier_link(self: &Arc<Self>, mut call: Call) -> Result<()> {
        let mut frame = Vec::new();
        self.platform
            .within(CALL_TIME, read_frame(&mut call.stream, &mut frame))
            .await
            .unwrap_or_else(timed_out)
            .map_err(broken)?;
        let Some((Envelope::VERSION, ((from @ 1..=0xffff, address), to))) = Greeting::from_bytes(&frame)
        else {
            return Err(Error::denied("it speaks another version of the cluster's messages"));
        };
        self.check_callee(Some(to as NodeNumber))?;
        self.serve_link(
            Caller {
                number: from as NodeNumber,
                address,
                instance: 0,
                is_bulk: false,
                client_address: None,
                flight_uri: None,
            },
            call,
        )
        .await
    }

    pub(super) async fn serve_link(self: &Arc<Self>, caller: Caller, mut call: Call) -> Result<()> {
        let accepted = self.accept(&caller);
        if call.is_current {
            call.answer(accepted.as_ref().map(drop)).await?;
        }
        let link = accepted?;
        self.greet(caller.number, call.understood).await?;
        let lane = &link.lanes[usize::from(caller.is_bulk)];
        lane.has_called.notify_waiters();
        link.incoming_count.fetch_add(1, Ordering::SeqCst);
        let outcome = tokio::select! {
            biased;
            () = lane.has_called.notified() => Ok(()),
            outcome = self.receive_all(&caller, &link, call) => outcome,
        };
        link.incoming_count.fetch_sub(1, Ordering::SeqCst);
        outcome
    }

    /// Errors: 42501 while another process with the caller's number runs.
    fn accept(self: &Arc<Self>, caller: &Caller) -> Result<Arc<Link>> {
        let Caller { number, address, .. } = caller;
        let twice = |known: &str| {
            Error::denied(format!(
                "two nodes have the number {number}, at {known} and at {address}: the second is a duplicate or a clone"
            ))
        };
        if *number == self.number {
            return Err(twice(&self.peers[number]));
        }
        let (link, now) = (self.link(*number), self.platform.now());
        let mut known = lock(&link.caller);
        if let Some(other) =
            known.as_ref().filter(|it| it.instance != caller.instance || it.address != *address)
        {
            let is_recent = link.pinged_at.load(Ordering::Relaxed).abs_diff(now) < REPLACEABLE_MICROS;
            if is_recent && link.incoming_count.load(Ordering::SeqCst) > 0 {
                return Err(twice(&other.address));
            }
            link.is_replaced.notify_waiters();
        }
        *known = Some(caller.clone());
        drop(known);
        link.pinged_at.store(now, Ordering::Relaxed);
        Ok(link)
    }

    async fn receive_all(&self, caller: &Caller, link: &Link, call: Call) -> Result<()> {
        let (mut stream, mut bytes) = (BufReader::with_capacity(BUFFER_BYTES, call.stream), Vec::new());
        while read_frame(&mut stream, &mut bytes).await.is_ok()
            && self.may_go_on(caller.number, &call.public_key)
        {
            let frame = match call.is_current {
                true => Frame::from_bytes(&bytes),
                false => Envelope::decode(&bytes).map(|envelope| Frame::Message { group: 0, envelope }),
            };
            match frame.ok_or_else(|| Error::denied("it has sent what is no message"))? {
                Frame::Message { group, envelope } => {
                    if let Some(member) = self.group(group).and_then(|it| it.member()) {
                        member.deliver(envelope);
                    }
                }
                Frame::Shards { group, message } => self.deliver_to_shards(group, message),
                Frame::Ping { cluster, clock } => self.check_ping(caller, link, cluster, clock),
                Frame::Cancel { process, secret } => {
                    let key = CancelKey { process, secret };
                    self.server()?.clients.signal(|it| it.key.matches(&key), Mailbox::cancel);
                }
            }
        }
        Ok(())
    }

    fn may_go_on(&self, number: NodeNumber, public_key: &[u8]) -> bool {
        self.keys().public.iter().any(|it| it == public_key)
            && !self.formats.is_too_old(number)
            && !self.has_stopped.load(Ordering::Relaxed)
    }

    fn cluster_id(&self) -> u64 {
        self.member().map_or(0, |it| it.status().cluster)
    }

    fn check_ping(&self, Caller { number, address, .. }: &Caller, link: &Link, cluster: u64, clock: Micros) {
        let (now, own) = (self.platform.now(), self.cluster_id());
        // Pings that waited in the connection arrive in a burst after a gap, and say nothing about the clock.
        let gap = Duration::from_micros(link.pinged_at.swap(now, Ordering::Relaxed).abs_diff(now));
        if (PING_PAUSE / 2..PING_PAUSE * 2).contains(&gap)
            && clock.abs_diff(now) > CLOCK_DIFFERENCE_MICROS_MAX
        {
            let way = if clock > now { "later" } else { "earlier" };
            self.complain(&format!(
                "the clock of node {number} shows a time more than 5 s {way} than this node's"
            ));
        }
        if own != 0 && cluster != 0 && own != cluster {
            self.complain(&format!(
                "node {number} ({address}) belongs to another cluster, {cluster:016x}; this one is {own:016x}"
            ));
        }
    }

    /// Its task begins with it.
    pub(super) fn link(self: &Arc<Self>, number: NodeNumber) -> Arc<Link> {
        let begin = || {
            let (node, link) = (self.clone(), Arc::<Link>::default());
            let own = link.clone();
            self.platform.spawn(Box::pin(async move { node.keep_calling(number, &own).await }));
            link
        };
        lock(&self.links.0).entry(number).or_insert_with(begin).clone()
    }

    async fn keep_calling(&self, number: NodeNumber, link: &Link) {
        for attempt in (0..usize::MAX).take_while(|_| !self.has_stopped.load(Ordering::SeqCst)) {
            let addresses = self.addresses_of(number);
            if let Some(address) = addresses.get(attempt % addresses.len().max(1)) {
                let outcome = tokio::select! {
                    biased;
                    () = link.is_replaced.notified() => Ok(()),
                    outcome = self.send_to(number, address, link) => outcome,
                };
                let members = self.member().map(|it| it.status().members).unwrap_or_default();
                self.withdraw_complaints(&format!("node {number} is not reached"));
                if let Err(error) = outcome
                    && (members.is_empty() || members.iter().any(|it| it.number == number))
                {
                    self.complain(&format!("node {number} is not reached: {} ({address})", error.message()));
                }
            }
            link.lanes.iter().for_each(|lane| *lock(&lane.waiting) = Vec::new());
            self.groups().iter().filter_map(|it| it.member()).for_each(|it| it.report_unreachable(number));
            self.shard_nodes().iter().for_each(|it| it.1.report_unreachable(number));
            self.platform.sleep(PAUSE).await;
            self.platform.within(10 * PAUSE, link.lanes[0].has_news.notified()).await;
        }
    }

    /// What it said itself; and, unless it is calling, what this node was told at its start and what the cluster knows.
    pub(super) fn addresses_of(&self, number: NodeNumber) -> Vec<String> {
        let link = lock(&self.links.0).get(&number).cloned().unwrap_or_default();
        let mut addresses = Vec::from_iter(lock(&link.caller).as_ref().map(|it| it.address.clone()));
        if link.pinged_at.load(Ordering::Relaxed).abs_diff(self.platform.now()) > REPLACEABLE_MICROS {
            let members = self.member().map(|it| it.status().members).unwrap_or_default();
            addresses.extend(self.peers.get(&number).cloned());
            addresses.extend(members.into_iter().filter(|it| it.number == number).map(|it| it.address));
        }
        addresses.dedup();
        addresses
    }

    /// Sends until a connection fails.
    async fn send_to(&self, number: NodeNumber, address: &str, link: &Link) -> Result<()> {
        let (platform, keys, own_address) = (&*self.platform, self.keys(), &self.peers[&self.number]);
        let mut control = Call::connect(platform, &keys, address, false).await?;
        self.greet(number, control.understood).await?;
        if !control.is_current {
            let greeting: Greeting =
                (Envelope::VERSION, ((self.number.into(), own_address.clone()), number.into()));
            let mut bytes = Vec::new();
            push_frame(&mut bytes, |bytes| greeting.put(bytes));
            control.stream.write_all(&bytes).await.map_err(broken)?;
            return self.send_lanes(number, control, &link.lanes).await;
        }
        let purpose = |is_bulk| {
            Purpose::Link(Caller {
                number: self.number,
                address: own_address.clone(),
                instance: self.instance,
                client_address: self.client_address.clone(),
                flight_uri: self.flight_uri.clone(),
                is_bulk,
            })
        };
        control.ask::<()>(platform, Some(number), purpose(false)).await?;
        self.withdraw_complaints(&format!("node {number} is not reached"));
        let bulk = async {
            let mut bulk = Call::connect(platform, &keys, address, true).await?;
            bulk.ask::<()>(platform, Some(number), purpose(true)).await?;
            self.send_lanes(number, bulk, &link.lanes[1..]).await
        };
        let pings = async {
            loop {
                link.lanes[0].push(&Frame::Ping { cluster: self.cluster_id(), clock: platform.now() });
                platform.sleep(PING_PAUSE).await;
            }
        };
        tokio::select! {
            biased;
            outcome = self.send_lanes(number, control, &link.lanes[..1]) => outcome,
            outcome = bulk => outcome,
            outcome = pings => outcome,
        }
    }

    /// `lanes` are one, or both for an earlier release.
    async fn send_lanes(&self, number: NodeNumber, mut call: Call, lanes: &[Lane]) -> Result<()> {
        let mut bytes = Vec::new();
        while self.may_go_on(number, &call.public_key) {
            for lane in lanes {
                std::mem::swap(&mut bytes, &mut lock(&lane.waiting));
                if !call.is_current {
                    bytes = for_earlier_release(&bytes);
                }
                for part in bytes.chunks(BUFFER_BYTES) {
                    let written = async { call.stream.write_all(part).await.and(call.stream.flush().await) };
                    self.platform
                        .within(WRITE_TIME, written)
                        .await
                        .unwrap_or_else(timed_out)
                        .map_err(broken)?;
                }
                bytes.clear();
                bytes.shrink_to(BUFFER_BYTES);
            }
            tokio::select! {
                biased;
                // Nothing comes this way but the end. A vote that is sent into a dead connection costs an election timeout.
                ended = call.stream.read_u8() => return Err(broken(ended.err().unwrap_or_else(|| io::ErrorKind::InvalidData.into()))),
                () = lanes[0].has_news.notified() => {}
                () = lanes[lanes.len() - 1].has_news.notified(), if lanes.len() > 1 => {}
            }
            // The runtime would run this task right after the one that has woken it, and each message would be a packet.
            self.platform.gather().await;
        }
        Ok(())
    }
}

/// Converts frames, and leaves out what that release does not understand.
fn for_earlier_release(mut frames: &[u8]) -> Vec<u8> {
    let mut converted = Vec::new();
    while let Some(frame) = frames.split_off(..4).and_then(|_| Frame::take(&mut frames)) {
        if let Frame::Message { group: 0, envelope } = frame
            && let Some(envelope) = envelope.for_earlier_release()
        {
            push_frame(&mut converted, |bytes| envelope.encode(bytes));
        }
    }
    converted
}
