//! The listeners and all open sockets: their input goes to a run, and its replies come back.

use super::socket::{Demand, Socket};
use crate::run::{Run, Sender};
use crate::world::Reply;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::time::Duration;

/// Those of sockets are their ids, from 2 on.
pub(super) const WAKER: Token = Token(0);
const LISTENERS: Token = Token(1);

pub(super) struct Sockets {
    poll: Poll,
    events: Events,
    /// One for all actors, or one for each.
    listeners: Vec<TcpListener>,
    /// By id, and so in the order of their arrival.
    open: BTreeMap<u32, Socket>,
    last_id: u32,
}

impl Sockets {
    pub fn new(poll: Poll, mut listeners: Vec<TcpListener>) -> io::Result<Sockets> {
        for listener in &mut listeners {
            poll.registry().register(listener, LISTENERS, Interest::READABLE)?;
        }
        Ok(Sockets { poll, events: Events::with_capacity(256), listeners, open: BTreeMap::new(), last_id: 1 })
    }

    /// Waits for anything to happen, and moves all bytes that can be moved. Returns whether anything did happen.
    pub fn exchange(&mut self, timeout: Option<Duration>) -> io::Result<bool> {
        match self.poll.poll(&mut self.events, timeout) {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(true),
            polled => polled?,
        }
        let mut is_stirred = false;
        for token in Vec::from_iter(self.events.iter().map(|event| event.token())) {
            is_stirred |= match token {
                WAKER => true,
                LISTENERS => self.accept()?,
                Token(id) => {
                    self.open.get_mut(&(id as u32)).is_some_and(|socket| socket.receive() | socket.flush())
                }
            };
        }
        self.sweep();
        Ok(is_stirred)
    }

    pub fn have_demand(&self) -> bool {
        self.open.values().any(Socket::has_demand)
    }

    /// Hands over the next request of each socket. `admits` may refuse an actor's, whose socket is then parked. Returns whether a socket
    /// was closed, which wakes its driver.
    pub fn offer(&mut self, run: &mut Run, mut admits: impl FnMut(&Run, usize) -> bool) -> bool {
        let mut cancelled = Vec::new();
        for socket in self.open.values_mut() {
            socket.keep_listening(run);
            let Some(demand) = socket.take_demand() else { continue };
            let owner = socket.owner.map(|actor| Sender { actor, is_guess: false });
            let sender @ Sender { actor, .. } = owner.unwrap_or_else(|| run.sender(socket.connection()));
            match demand {
                Demand::Cancel(id) => cancelled.push(id),
                Demand::Logout => socket.log_out(run),
                _ if !admits(run, actor) => socket.is_parked = true,
                Demand::Login(packet) => socket.log_in(run, actor, packet),
                Demand::Request(messages) => socket.offer(run, sender, messages),
            }
            socket.flush();
        }
        let targets = cancelled.iter().filter_map(|id| self.open.get(id)?.connection());
        targets.for_each(|connection| run.cancel(connection));
        self.sweep()
    }

    pub fn deliver(&mut self, run: &Run, reply: &Reply) {
        let socket = self.open.values_mut().find(|socket| socket.connection() == Some(reply.connection));
        if let Some(socket) = socket {
            socket.deliver(run, reply);
            socket.flush();
        }
        self.sweep();
    }

    pub fn lose_run(&mut self) {
        self.open.values_mut().for_each(Socket::lose_run);
        self.sweep();
    }

    /// Closes the sockets that are finished. Returns whether there were any.
    fn sweep(&mut self) -> bool {
        let count = self.open.len();
        self.open.retain(|_, socket| !socket.is_finished());
        self.open.len() < count
    }

    fn accept(&mut self) -> io::Result<bool> {
        let (has_own_ports, first_id) = (self.listeners.len() > 1, self.last_id);
        for (actor, listener) in self.listeners.iter().enumerate() {
            loop {
                let mut stream = match listener.accept() {
                    Ok((stream, _)) => stream,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error)
                        if matches!(error.kind(), ErrorKind::ConnectionAborted | ErrorKind::Interrupted) =>
                    {
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                // Some systems refuse the option for a socket whose client has already gone.
                if stream.set_nodelay(true).is_err() {
                    continue;
                }
                self.last_id += 1;
                let token = Token(self.last_id as usize);
                self.poll.registry().register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
                self.open
                    .insert(self.last_id, Socket::new(stream, self.last_id, has_own_ports.then_some(actor)));
            }
        }
        Ok(self.last_id > first_id)
    }
}
