//! The connections between nodes. Each node calls every other and only sends on that connection; what it receives comes on those that
//! the others have opened. After TLS come frames, a length (u32, big-endian) and so many bytes: first a greeting, then messages.
//!
//! Whatever has gathered while one write was under way goes with the next. What cannot be sent is dropped, and Raft is told: it sends
//! again what is still needed, and bounds what is under way.

use super::ClusterNode;
use crate::platform::{Peer, Stream};
use orrery_base::codec::Stored;
use orrery_base::task::lock;
use orrery_store::{Envelope, Member, NodeNumber};
use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::sync::Notify;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::ServerName;

/// Bytes that wait for one node: more than Raft's window.
const WAITING_BYTES_MAX: usize = 32 << 20;
/// For the addresses of a host name.
const RESOLVE_TIME: Duration = Duration::from_secs(15);
/// For a connection to one address, with its handshake.
const CALL_TIME: Duration = Duration::from_secs(2);
/// For one write: a node that takes nothing for so long is stopped, or cut off.
const WRITE_TIME: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);
const READ_BYTES: usize = 256 << 10;

/// The version of the messages; then the caller's number and address, and whom it believes to call.
type Greeting = (u32, ((u32, String), u32));

/// By the other nodes' numbers.
#[derive(Default)]
pub(super) struct Links(Mutex<BTreeMap<NodeNumber, Arc<Link>>>);

#[derive(Default)]
struct Link {
    waiting: Mutex<Vec<u8>>,
    has_news: Notify,
    /// Where it said that it is, when it called.
    address: Mutex<Option<String>>,
    /// It has called again: its connection before is dead.
    has_called: Notify,
}

impl ClusterNode {
    /// Passes a node's messages on, until it halts.
    pub(super) async fn send_all(self: &Arc<Self>, member: &Member) {
        while let Ok(envelopes) = member.outgoing().await {
            for envelope in envelopes {
                let link = self.link(envelope.recipient());
                let mut waiting = lock(&link.waiting);
                if waiting.len() < WAITING_BYTES_MAX {
                    push_frame(&mut waiting, |bytes| envelope.encode(bytes));
                    link.has_news.notify_one();
                }
            }
        }
    }

    /// Another node has called.
    pub(crate) async fn receive_all(self: Arc<Self>, stream: Box<dyn Stream>, peer: Peer) {
        let greeted = async {
            let mut stream = BufReader::with_capacity(READ_BYTES, self.keys.acceptor.accept(stream).await?);
            let mut frame = Vec::new();
            read_frame(&mut stream, &mut frame).await?;
            let (from, link) = self.check_greeting(&frame)?;
            let protocol = stream.get_ref().get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
            self.greet(from, protocol.as_deref()).await?;
            Ok::<_, io::Error>((from, link, stream))
        };
        let (from, link, mut stream) = match self.platform.within(CALL_TIME, greeted).await {
            Some(Ok(greeted)) => greeted,
            // Who only looks whether the port is open.
            Some(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => return,
            Some(Err(error)) => {
                return self.complain(&format!("a caller is refused: {error}"), &peer.to_string());
            }
            None => return,
        };
        link.has_called.notify_waiters();
        let receiving = async {
            let mut frame = Vec::new();
            while read_frame(&mut stream, &mut frame).await.is_ok() && !self.formats.is_too_old(from) {
                let Some(envelope) = Envelope::decode(&frame) else {
                    return tracing::warn!(%peer, "a node has sent what is no message");
                };
                if let Some(member) = self.member() {
                    member.deliver(envelope);
                }
            }
        };
        tokio::select! {
            biased;
            () = link.has_called.notified() => {}
            () = receiving => {}
        }
    }

    fn check_greeting(self: &Arc<Self>, mut frame: &[u8]) -> io::Result<(NodeNumber, Arc<Link>)> {
        let refusal = |why: String| Err(io::Error::other(why));
        let version = u32::take(&mut frame).unwrap_or(0);
        match <((u32, String), u32)>::from_bytes(frame).filter(|_| version == Envelope::VERSION) {
            None => refusal(format!(
                "it speaks version {version} of the cluster's messages, this node {}",
                Envelope::VERSION
            )),
            Some(((from, address), to)) => match NodeNumber::try_from(from) {
                Ok(from) if to == u32::from(self.number) && from != self.number => {
                    let link = self.link(from);
                    *lock(&link.address) = Some(address);
                    Ok((from, link))
                }
                _ => refusal(format!("node {from} takes this address for that of node {to}")),
            },
        }
    }

    /// Its task begins with it.
    fn link(self: &Arc<Self>, number: NodeNumber) -> Arc<Link> {
        let begin = || {
            let (node, link) = (self.clone(), Arc::<Link>::default());
            let own = link.clone();
            self.platform.spawn(Box::pin(async move { node.keep_calling(number, &own).await }));
            link
        };
        lock(&self.links.0).entry(number).or_insert_with(begin).clone()
    }

    async fn keep_calling(&self, number: NodeNumber, link: &Link) {
        loop {
            link.has_news.notified().await;
            if let Some(address) = self.address_of(number, link) {
                let error = self.call(number, &address, link).await;
                let why = if error.kind() == io::ErrorKind::UnexpectedEof {
                    "it has hung up".to_owned()
                } else {
                    error.to_string()
                };
                self.complain(&format!("node {number} is not reached: {why}"), &address);
            }
            *lock(&link.waiting) = Vec::new();
            self.member().into_iter().for_each(|member| member.report_unreachable(number));
            self.platform.sleep(PAUSE).await;
        }
    }

    /// What it said itself; else what this node was told at its start; else what the cluster knows.
    fn address_of(&self, number: NodeNumber, link: &Link) -> Option<String> {
        let known = || {
            self.member()?.status().members.into_iter().rfind(|it| it.number == number).map(|it| it.address)
        };
        lock(&link.address).clone().or_else(|| self.peers.get(&number).cloned()).or_else(known)
    }

    /// Tries each of a host's addresses in turn.
    async fn connect(&self, address: &str) -> io::Result<TlsStream<Box<dyn Stream>>> {
        fn timed_out<T>() -> io::Result<T> {
            Err(io::ErrorKind::TimedOut.into())
        }
        let resolved = self.platform.within(RESOLVE_TIME, self.platform.resolve(address)).await;
        let mut outcome = Err(io::ErrorKind::NotFound.into());
        for address in resolved.unwrap_or_else(timed_out)? {
            let name = ServerName::try_from("orrery").expect("it is a name");
            let connected =
                async { self.keys.connector.connect(name, self.platform.connect(&address).await?).await };
            outcome = self.platform.within(CALL_TIME, connected).await.unwrap_or_else(timed_out);
            if outcome.is_ok() {
                break;
            }
        }
        outcome
    }

    /// Sends until the connection fails.
    async fn call(&self, number: NodeNumber, address: &str, link: &Link) -> io::Error {
        let mut stream = match self.connect(address).await {
            Ok(stream) => stream,
            Err(error) => return error,
        };
        let protocol = stream.get_ref().1.alpn_protocol().map(<[u8]>::to_vec);
        if let Err(error) = self.greet(number, protocol.as_deref()).await {
            return error;
        }
        let greeting: Greeting =
            (Envelope::VERSION, ((self.number.into(), self.peers[&self.number].clone()), number.into()));
        let mut bytes = Vec::new();
        push_frame(&mut bytes, |bytes| greeting.put(bytes));
        bytes.append(&mut lock(&link.waiting));
        loop {
            if self.formats.is_too_old(number) {
                return io::Error::other("it cannot read the catalog any more");
            }
            let written = async { stream.write_all(&bytes).await.and(stream.flush().await) };
            if let Err(error) =
                self.platform.within(WRITE_TIME, written).await.unwrap_or(Err(io::ErrorKind::TimedOut.into()))
            {
                return error;
            }
            bytes.clear();
            bytes.shrink_to(READ_BYTES);
            tokio::select! {
                biased;
                // Nothing comes this way but the end. A vote that is sent into a dead connection costs an election timeout.
                ended = stream.read_u8() => return ended.err().unwrap_or_else(|| io::ErrorKind::InvalidData.into()),
                () = link.has_news.notified() => std::mem::swap(&mut bytes, &mut lock(&link.waiting)),
            }
        }
    }
}

fn push_frame(onto: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = onto.len() + 4;
    onto.resize(start, 0);
    fill(onto);
    let len = u32::try_from(onto.len() - start).expect("a message is short");
    onto[start - 4..start].copy_from_slice(&len.to_be_bytes());
}

async fn read_frame(stream: &mut (impl AsyncRead + Unpin), into: &mut Vec<u8>) -> io::Result<()> {
    let len = stream.read_u32().await? as usize;
    if len > Envelope::BYTES_MAX {
        return Err(io::Error::other(format!("a frame of {len} bytes")));
    }
    into.resize(len, 0);
    stream.read_exact(into).await.map(drop)
}
