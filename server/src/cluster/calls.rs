//! Connections to a node's cluster port. After TLS come frames: a length (u32, big-endian) and so many bytes.
//! The first says in JSON what the caller wants, and is answered in JSON. An earlier release has only [`super::links`].

use super::ClusterNode;
use super::admin::Request;
use super::formats::Understood;
use super::forward::{Forwarded, Origin};
use super::keys::Keys;
use super::links::Caller;
use crate::platform::{Peer, Platform, Stream};
use orrery_base::{Error, Result, SqlState, Subject};
use orrery_store::NodeNumber;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::sync::OwnedSemaphorePermit;
use tokio_rustls::rustls::pki_types::ServerName;

/// For the addresses of a host name.
const RESOLVE_TIME: Duration = Duration::from_secs(15);
/// For a connection to one address, with its handshake.
pub(super) const CALL_TIME: Duration = Duration::from_secs(2);
/// For the answer to a command or a login.
const ANSWER_TIME: Duration = Duration::from_secs(30);
/// A check reads all rows.
const CHECK_TIME: Duration = Duration::from_secs(7 * 24 * 3600);
/// The largest frame is an answer over HTTP.
const FRAME_BYTES_MAX: u64 = 1 << 30;
const SUBJECTS: [Subject; 3] = [Subject::Table, Subject::Column, Subject::Constraint];

#[derive(Deserialize, Serialize)]
pub(crate) enum Purpose {
    Link(Caller),
    Survey,
    Command(Request),
    Session(Origin),
    Http(Origin),
    /// With the version of the encoding of values.
    Statements(Origin, String),
    Redis(Origin),
    /// A group, and a batch of entries for its audit log.
    Audit(u64, Vec<u8>),
    /// The name of a database that is about to be dropped or renamed.
    DatabaseEnd(String),
}

#[derive(Deserialize, Serialize)]
struct Hello {
    /// Whom the caller believes to call.
    to: Option<NodeNumber>,
    purpose: Purpose,
}

/// An error on its way to another node.
#[derive(Deserialize, Serialize)]
pub(crate) struct RemoteError {
    code: [u8; 5],
    message: String,
    detail: Option<String>,
    hint: Option<String>,
    position: Option<u32>,
    subjects: [Option<String>; 3],
}

impl From<&Error> for RemoteError {
    fn from(error: &Error) -> Self {
        let [detail, hint] = [error.detail(), error.hint()].map(|it| it.map(str::to_owned));
        let subjects = SUBJECTS.map(|it| error.subject(it).map(str::to_owned));
        RemoteError {
            code: error.code().0,
            message: error.message().to_owned(),
            detail,
            hint,
            position: error.position(),
            subjects,
        }
    }
}

impl From<RemoteError> for Error {
    fn from(remote: RemoteError) -> Self {
        let error = Error::new(SqlState(remote.code), remote.message).moved_to(remote.position);
        let error = remote
            .hint
            .into_iter()
            .fold(remote.detail.into_iter().fold(error, Error::with_detail), Error::with_hint);
        let named = SUBJECTS.into_iter().zip(remote.subjects).filter_map(|it| Some((it.0, it.1?)));
        named.fold(error, |error, (subject, name)| error.about(subject, name))
    }
}

/// A connection whose other end has proved that it has a key of the cluster.
pub(crate) struct Call {
    pub(crate) stream: Box<dyn Stream>,
    /// It runs a release that knows these calls.
    pub(super) is_current: bool,
    pub(super) understood: Understood,
    pub(super) public_key: Vec<u8>,
}

impl Call {
    fn new(stream: tokio_rustls::TlsStream<Box<dyn Stream>>) -> Call {
        let state = stream.get_ref().1;
        let public_key =
            state.peer_certificates().and_then(|it| Some(it.first()?.to_vec())).unwrap_or_default();
        let understood = Understood::of(state.alpn_protocol());
        Call {
            is_current: understood >= Understood::Format4,
            understood,
            public_key,
            stream: Box::new(stream),
        }
    }

    /// Tries each of a host's addresses in turn. For `may_stall`, see [`Platform::connect_for_bulk`]. Errors: 08006.
    pub(super) async fn connect(
        platform: &dyn Platform,
        keys: &Keys,
        address: &str,
        may_stall: bool,
    ) -> Result<Call> {
        let resolved = platform.within(RESOLVE_TIME, platform.resolve(address)).await;
        let mut outcome = Err(io::ErrorKind::NotFound.into());
        for address in resolved.unwrap_or_else(timed_out).map_err(broken)? {
            let name = ServerName::try_from("orrery").expect("it is a name");
            let connecting =
                if may_stall { platform.connect_for_bulk(&address) } else { platform.connect(&address) };
            let connected = async { keys.connector.connect(name, connecting.await?).await };
            outcome = platform.within(CALL_TIME, connected).await.unwrap_or_else(timed_out);
            if outcome.is_ok() {
                break;
            }
        }
        outcome.map(|it| Call::new(it.into())).map_err(broken)
    }

    /// Errors: the other node's; 08006; 0A000 for an earlier release.
    pub(super) async fn ask<T: DeserializeOwned>(
        &mut self,
        platform: &dyn Platform,
        to: Option<NodeNumber>,
        purpose: Purpose,
    ) -> Result<T> {
        if !self.is_current {
            return Err(Error::new(SqlState::FEATURE_NOT_SUPPORTED, "that node runs an earlier release"));
        }
        let limit = match purpose {
            Purpose::Link(_) | Purpose::Survey => CALL_TIME,
            Purpose::Command(Request::Check) => CHECK_TIME,
            _ => ANSWER_TIME,
        };
        self.send(&Hello { to, purpose }).await?;
        let answer = platform.within(limit, self.receive::<Result<T, RemoteError>>()).await;
        Ok(answer.unwrap_or_else(|| timed_out().map_err(broken))??)
    }

    /// The other side of [`Call::ask`].
    pub(crate) async fn answer(&mut self, answer: Result<impl Serialize + Sync, &Error>) -> Result<()> {
        self.send(&answer.map_err(RemoteError::from)).await
    }

    /// Errors: 08006.
    pub(crate) async fn send(&mut self, value: &(impl Serialize + Sync)) -> Result<()> {
        let mut bytes = Vec::new();
        push_frame(&mut bytes, |bytes| {
            serde_json::to_writer(bytes, value).expect("its maps have texts as keys")
        });
        self.stream.write_all(&bytes).await.and(self.stream.flush().await).map_err(broken)
    }

    /// Errors: 08006; 0A000 for what a later release has sent.
    pub(crate) async fn receive<T: DeserializeOwned>(&mut self) -> Result<T> {
        let mut frame = Vec::new();
        read_frame(&mut self.stream, &mut frame).await.map_err(broken)?;
        serde_json::from_slice(&frame).map_err(|_| Error::unsupported("this request of another release"))
    }
}

impl ClusterNode {
    /// Errors: those of [`Call::ask`].
    pub(super) async fn call<T: DeserializeOwned>(
        &self,
        number: NodeNumber,
        purpose: Purpose,
    ) -> Result<(T, Call)> {
        let address = self.addresses_of(number).into_iter().next().unwrap_or_default();
        let mut call = Call::connect(&*self.platform, &self.keys(), &address, true).await?;
        Ok((call.ask(&*self.platform, Some(number), purpose).await?, call))
    }

    /// Serves a connection to the cluster port. `place` limits those that have not proved who they are.
    pub(crate) async fn take_call(
        self: Arc<Self>,
        stream: Box<dyn Stream>,
        peer: Peer,
        place: OwnedSemaphorePermit,
    ) {
        let host = if let Peer::Remote(from, _) = &peer { from.ip().to_string() } else { peer.to_string() };
        let outcome = match self.platform.within(CALL_TIME, self.keys().acceptor.accept(stream)).await {
            Some(Ok(stream)) => {
                drop(place);
                self.serve_call(Call::new(stream.into())).await
            }
            Some(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                Err(Error::denied(error.to_string()))
            }
            // Who only looks whether the port is open.
            _ => Ok(()),
        };
        if let Some(error) = outcome.err().filter(|it| it.code() != SqlState::CONNECTION_FAILURE) {
            self.complain(&format!("a caller from {host} is refused: {}", error.message()));
        }
    }

    async fn serve_call(self: &Arc<Self>, mut call: Call) -> Result<()> {
        if !call.is_current {
            return self.serve_earlier_link(call).await;
        }
        let Some(hello) = self.platform.within(CALL_TIME, call.receive::<Hello>()).await else {
            return Ok(());
        };
        match hello.and_then(|it| self.check_callee(it.to).map(|()| it.purpose)) {
            Ok(Purpose::Link(caller)) => self.serve_link(caller, call).await,
            Ok(Purpose::Audit(group, bytes)) => {
                call.answer(self.store_audit_batch(group, bytes).await.as_ref()).await
            }
            Ok(Purpose::DatabaseEnd(name)) => call.answer(self.archive_end(&name).await.as_ref()).await,
            Ok(Purpose::Survey) => call.answer(Ok(self.survey())).await,
            Ok(Purpose::Command(request)) => call.answer(self.carry_out(request).await.as_ref()).await,
            Ok(Purpose::Session(origin)) => {
                Box::pin(self.serve_forwarded(origin, call, Forwarded::Messages)).await
            }
            Ok(Purpose::Http(origin)) => {
                Box::pin(self.serve_forwarded(origin, call, Forwarded::HttpRequest)).await
            }
            Ok(Purpose::Statements(_, version)) if version != orrery_wire::attach::VERSION => {
                call.answer(Err::<(), _>(&Error::unsupported("forwarding statements from that release")))
                    .await
            }
            Ok(Purpose::Statements(origin, _)) => {
                Box::pin(self.serve_forwarded(origin, call, Forwarded::Statements)).await
            }
            Ok(Purpose::Redis(origin)) => {
                Box::pin(self.serve_forwarded(origin, call, Forwarded::RedisConnection)).await
            }
            Err(error) => call.answer(Err::<(), _>(&error)).await.and(Err(error)),
        }
    }

    pub(super) fn check_callee(&self, to: Option<NodeNumber>) -> Result<()> {
        match to.filter(|it| *it != self.number) {
            Some(to) => {
                Err(Error::denied(format!("this is the address of node {}, not of node {to}", self.number)))
            }
            None => Ok(()),
        }
    }
}

pub(super) fn timed_out<T>() -> io::Result<T> {
    Err(io::ErrorKind::TimedOut.into())
}

/// 08006
pub(super) fn broken(error: io::Error) -> Error {
    let why = if error.kind() == io::ErrorKind::UnexpectedEof {
        "it has hung up".to_owned()
    } else {
        error.to_string()
    };
    Error::new(SqlState::CONNECTION_FAILURE, why)
}

pub(super) fn push_frame(onto: &mut Vec<u8>, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = onto.len() + 4;
    onto.resize(start, 0);
    fill(onto);
    let len = u32::try_from(onto.len() - start).unwrap_or(u32::MAX);
    onto[start - 4..start].copy_from_slice(&len.to_be_bytes());
}

/// The buffer grows with the bytes that arrive, not with the length that the frame claims.
pub(super) async fn read_frame(stream: &mut (impl AsyncRead + Unpin), into: &mut Vec<u8>) -> io::Result<()> {
    let len = u64::from(stream.read_u32().await?);
    if len > FRAME_BYTES_MAX {
        return Err(io::Error::other(format!("a frame of {len} bytes")));
    }
    into.clear();
    if stream.take(len).read_to_end(into).await? as u64 == len {
        Ok(())
    } else {
        Err(io::ErrorKind::UnexpectedEof.into())
    }
}
