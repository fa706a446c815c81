//! gRPC over HTTP/2, for `server/protocols/flight`. Each call is a task that passes its messages to a session's task.

mod logins;
mod sessions;
mod task;

pub(crate) use logins::Logins;

use super::Accepted;
use crate::platform::Stream;
use crate::socket::lost;
use axum::http::{HeaderMap, HeaderValue, Request, Response, header};
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{RecvStream, SendStream};
use orrery_base::{Error, Result};
use orrery_flight::Event;
use orrery_flight::grpc::{Deframer, Method, Status, frame};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use sessions::Sessions;
use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use task::Call;

const CALL_COUNT_MAX: u32 = 32;
const HEADER_BYTES_MAX: u32 = 32 << 10;
/// How much of a call's request may wait to be read, and twice that of a connection's.
const WINDOW_BYTES: u32 = 1 << 20;
/// Clients limit the size of trailers.
const ERROR_BYTES_MAX: usize = 2000;
const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// How long the last answers of a connection may take.
const CLOSE_TIME: Duration = Duration::from_secs(1);

/// Serves a connection until the client leaves, or it is found without a session.
pub(super) async fn serve(Accepted { server, protocol, mut stream, peer, place }: Accepted) {
    let (loaded, mut secured) = (server.loaded(), None);
    let login_timeout = Duration::from_secs(loaded.config.login_timeout_seconds);
    let opening = async {
        if let Some(tls) = &loaded.tls {
            let accepted = tls.for_grpc.accept(stream).await.ok()?;
            secured = Some(crate::tls::negotiated(accepted.get_ref().1));
            stream = Box::new(accepted);
        }
        let mut http = h2::server::Builder::new();
        http.max_concurrent_streams(CALL_COUNT_MAX).max_header_list_size(HEADER_BYTES_MAX);
        http.initial_window_size(WINDOW_BYTES).initial_connection_window_size(2 * WINDOW_BYTES);
        http.handshake::<Box<dyn Stream>, Bytes>(stream).await.ok()
    };
    let Some(Some(mut connection)) = server.platform.within(login_timeout, opening).await else {
        return tracing::debug!(%peer, protocol = protocol.name(), "no handshake of TLS or HTTP/2");
    };
    let sessions = Arc::new(Sessions::new(server.clone(), protocol, (peer, secured), place));
    let mut deserted = std::pin::pin!(sessions.deserted(login_timeout));
    loop {
        tokio::select! {
            biased;
            () = &mut deserted => break,
            accepted = connection.accept() => match accepted {
                // A call that was reset leaves HTTP/2's count at once, but its task may still wait.
                Some(Ok((_, mut respond))) if Arc::strong_count(&sessions) > 4 * CALL_COUNT_MAX as usize => {
                    respond.send_reset(h2::Reason::REFUSED_STREAM);
                }
                Some(Ok((request, respond))) => server.platform.spawn(Box::pin(answer(sessions.clone(), request, respond))),
                _ => return,
            },
        }
    }
    connection.graceful_shutdown();
    server.platform.within(CLOSE_TIME, poll_fn(|context| connection.poll_closed(context))).await;
}

async fn answer(sessions: Arc<Sessions>, request: Request<RecvStream>, mut respond: SendResponse<Bytes>) {
    let (head, mut body) = request.into_parts();
    let mut response = Response::new(());
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    let found = match Method::of_path(head.uri.path()) {
        Ok(method) => sessions.call(method, &head.headers, response.headers_mut()).await,
        Err(error) => Err(error),
    };
    // A send fails only if the client has left.
    match found {
        Ok(mut call) => {
            let Ok(mut output) = respond.send_response(response, false) else { return };
            let outcome = exchange(&sessions, &mut call, &mut body, &mut output).await;
            // Queued before the client can make its next call.
            let closed = call.send(Event::Close);
            drop(output.send_trailers(trailers(outcome.err())));
            // The call has ended, whichever way its stream closes.
            drop(closed.await);
        }
        Err(error) => {
            response.headers_mut().extend(trailers(Some(error)));
            drop(respond.send_response(response, true));
        }
    }
}

async fn exchange(
    sessions: &Sessions,
    call: &mut Call,
    body: &mut RecvStream,
    output: &mut SendStream<Bytes>,
) -> Result<()> {
    let (mut deframer, mut is_answered) = (Deframer::new(call.method), false);
    while let Some(bytes) = body.data().await.transpose().map_err(broken)? {
        body.flow_control().release_capacity(bytes.len()).map_err(broken)?;
        deframer.push(&bytes);
        while let Some(message) = deframer.message()? {
            if call.method == Method::DoGet
                && let Some(elsewhere) = sessions.call_for_ticket(call, &message)
            {
                // An earlier message of the call may have left a result in the session.
                drop(std::mem::replace(call, elsewhere).send(Event::Close).await);
            }
            is_answered |= step(call, Event::Message(message), output).await?;
        }
    }
    deframer.finish()?;
    // A call that has its whole answer asks no more: if the session ended meanwhile, a commit would be reported as an error.
    match call.method {
        Method::DoGet | Method::ListActions | Method::Advisor(_) => {
            while step(call, Event::Pull, output).await? {}
        }
        Method::DoPut if !is_answered => _ = step(call, Event::Pull, output).await?,
        _ => {}
    }
    Ok(())
}

/// Sends the message that an event gives, as fast as the client takes it. Returns whether there was one.
async fn step(call: &Call, event: Event, output: &mut SendStream<Bytes>) -> Result<bool> {
    let cancelled = || broken(h2::Reason::CANCEL.into());
    let message = tokio::select! {
        biased;
        _ = poll_fn(|context| output.poll_reset(context)) => return Err(cancelled()),
        message = call.step(event) => message?,
    };
    let Some(mut rest) = message.map(|it| Bytes::from(frame(&it.0))) else { return Ok(false) };
    while !rest.is_empty() {
        output.reserve_capacity(rest.len());
        while output.capacity() == 0 {
            poll_fn(|context| output.poll_capacity(context)).await.ok_or_else(cancelled)?.map_err(broken)?;
        }
        output.send_data(rest.split_to(output.capacity().min(rest.len())), false).map_err(broken)?;
    }
    Ok(true)
}

fn trailers(error: Option<Error>) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", error.as_ref().map_or(0, |it| Status::of(it.code()) as u16).into());
    let Some(error) = error else { return trailers };
    let lines: Vec<_> = [Some(error.message()), error.detail(), error.hint()].into_iter().flatten().collect();
    let message =
        format!("{}: {}", error.code(), orrery_types::names::cut(&lines.join("\n"), ERROR_BYTES_MAX));
    for (name, text) in [("grpc-message", message.trim_end()), ("sqlstate", error.code().as_str())] {
        let value = utf8_percent_encode(text, ESCAPED).to_string().try_into();
        trailers.insert(name, value.expect("only visible ASCII is left"));
    }
    trailers
}

fn broken(error: h2::Error) -> Error {
    lost(io::Error::other(error))
}
