//! Lets any PostgreSQL driver be a client: it listens on loopback, and its thread directs the runs in which drivers take part.
//!
//! - GATE1: one thing is woken at a time, and the next is chosen only when all code has come to rest. So the requests that the seed
//!   chooses from do not depend on how fast anything ran.
//! - GATE2: a mistake about rest costs only the repeatability of a seed. Every run is one that a real server could give, and its file
//!   replays exactly.

mod rest;
mod socket;
mod sockets;

use crate::options::Options;
use crate::run::{Cue, Plan, Purpose, Run};
use crate::stage::{REFUSAL_COUNT_MAX, Stage, State};
use mio::net::TcpListener;
use orrery_base::task::lock;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use rest::RestDetector;
use sockets::Sockets;
use std::io;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// The engine runs on the gateway's thread, and its unoptimised frames are large.
const STACK_BYTES: usize = 16 << 20;
/// How long the others wait for a program that has been woken and sleeps without a word, as on a timer of its own.
const PROGRAM_GRACE: Duration = Duration::from_millis(250);
/// The real time before simulated time passes, while an actor may still act by itself. It is longer if a program
/// may hold a lock, because its sleeps are real.
const SILENCE_GRACE: Duration = Duration::from_millis(20);
const HOLDER_GRACE: Duration = Duration::from_secs(1);
/// The simulated time that then passes at first. It doubles with each further grace.
const FIRST_SPAN_MICROS: Micros = 1_000_000;

/// Where the code under test runs.
#[derive(Clone, Copy, PartialEq)]
pub enum Clients {
    /// In this process. They may share a pool, so all have one URL.
    Threads,
    /// In child processes. Each of so many actors has its own URL.
    Programs(usize),
}

/// Its thread ends when it is dropped.
pub struct Gateway {
    shared: Arc<Mutex<Shared>>,
    waker: Arc<mio::Waker>,
    ports: Vec<u16>,
}

#[derive(Default)]
struct Shared {
    stage: Option<Arc<Stage>>,
    /// Why the thread has ended.
    error: Option<Error>,
}

impl Gateway {
    /// Errors: 58030.
    pub fn new(clients: Clients) -> Result<Gateway> {
        Gateway::start(clients).map_err(|error| failed(&error))
    }

    pub fn port(&self, actor: usize) -> u16 {
        self.ports[actor % self.ports.len()]
    }

    pub fn url(&self, actor: usize) -> String {
        format!("postgresql://orrery@{}:{}/orrery", Ipv4Addr::LOCALHOST, self.port(actor))
    }

    /// Makes this the run that drivers reach. The gateway directs it from their first request on.
    pub fn attach(&self, stage: &Arc<Stage>) {
        lock(&self.shared).stage = Some(stage.clone());
        self.wake();
    }

    /// The same, but it directs the run at once.
    pub fn direct(&self, stage: &Arc<Stage>) {
        stage.state().be_directed_by(&self.waker);
        self.attach(stage);
    }

    /// Errors: 58030 if it has failed, as when the process has too many open files.
    pub fn check(&self) -> Result<()> {
        lock(&self.shared).error.clone().map_or(Ok(()), Err)
    }

    fn start(clients: Clients) -> io::Result<Gateway> {
        let listener_count = if let Clients::Programs(actor_count) = clients { actor_count } else { 1 };
        let listeners = (0..listener_count).map(|_| TcpListener::bind((Ipv4Addr::LOCALHOST, 0).into()));
        let listeners = listeners.collect::<io::Result<Vec<_>>>()?;
        let ports =
            listeners.iter().map(|listener| Ok(listener.local_addr()?.port())).collect::<io::Result<_>>()?;
        let poll = mio::Poll::new()?;
        let waker = Arc::new(mio::Waker::new(poll.registry(), sockets::WAKER)?);
        let sockets = Sockets::new(poll, listeners)?;
        let gateway = Gateway { shared: Arc::default(), waker: waker.clone(), ports };
        let shared = Arc::downgrade(&gateway.shared);
        thread::Builder::new().name("orrery-gateway".to_owned()).stack_size(STACK_BYTES).spawn(
            move || {
                let serve = || Director::new(clients, sockets, waker).serve(&shared);
                if let Err(error) = orrery_drivers::with_statement_stack(serve)
                    && let Some(shared) = shared.upgrade()
                {
                    lock(&shared).error = Some(failed(&error));
                }
            },
        )?;
        Ok(gateway)
    }

    fn wake(&self) {
        if let Err(error) = self.waker.wake() {
            lock(&self.shared).error.get_or_insert_with(|| failed(&error));
        }
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        self.shared = Arc::default();
        self.wake();
    }
}

fn failed(error: &io::Error) -> Error {
    Error::new(SqlState::IO_ERROR, format!("the simulation cannot serve drivers on loopback: {error}"))
}

/// The gateway's thread.
struct Director {
    clients: Clients,
    sockets: Sockets,
    waker: Arc<mio::Waker>,
    rest: RestDetector,
    stage: Option<Arc<Stage>>,
    /// What drivers reach while there is no stage.
    standby: Option<Run>,
    /// When code was last woken, or did something.
    stirred_at: Instant,
    has_acted: bool,
    /// When simulated time last passed or something happened, and how much of that time passes next.
    idle_since: Instant,
    span: Micros,
    /// The requests of actors that should be unwinding.
    refusal_count: u32,
}

impl Director {
    fn new(clients: Clients, sockets: Sockets, waker: Arc<mio::Waker>) -> Director {
        let now = Instant::now();
        Director {
            clients,
            sockets,
            waker,
            rest: RestDetector::new(clients),
            stage: None,
            standby: None,
            stirred_at: now,
            has_acted: false,
            idle_since: now,
            span: FIRST_SPAN_MICROS,
            refusal_count: 0,
        }
    }

    fn serve(mut self, shared: &Weak<Mutex<Shared>>) -> io::Result<()> {
        let mut timeout = None;
        loop {
            self.exchange(timeout)?;
            let Some(stage) = shared.upgrade().map(|shared| lock(&shared).stage.clone()) else {
                return Ok(());
            };
            self.follow(stage.filter(|stage| !stage.state().is_over));
            timeout = match self.stage.clone() {
                Some(stage) => self.step(&stage)?,
                None => self.stand_by(),
            };
        }
    }

    fn exchange(&mut self, timeout: Option<Duration>) -> io::Result<bool> {
        let is_stirred = self.sockets.exchange(timeout)?;
        if is_stirred {
            (self.stirred_at, self.has_acted) = (Instant::now(), true);
        }
        Ok(is_stirred)
    }

    fn follow(&mut self, stage: Option<Arc<Stage>>) {
        if self.stage.as_ref().map(Arc::as_ptr) == stage.as_ref().map(Arc::as_ptr) {
            return;
        }
        self.sockets.lose_run();
        (self.stage, self.standby, self.refusal_count) = (stage, None, 0);
        self.await_woken();
    }

    /// Answers in the order of arrival. Returns how long to wait.
    fn stand_by(&mut self) -> Option<Duration> {
        if !self.sockets.have_demand() {
            return None;
        }
        let run = self.standby.get_or_insert_with(|| {
            Run::new(0, Arc::new(Options::default()), Plan::solo(Purpose::Standby, 1, false))
        });
        self.sockets.offer(run, |_, _| true);
        loop {
            match run.next_cue() {
                Cue::Reply(reply) => self.sockets.deliver(run, &reply),
                Cue::Idle if run.silent_actor().is_none() && !run.has_failed() => run.pass_time(None),
                Cue::Idle | Cue::Over => break,
                Cue::Turn(_) | Cue::Alarm(_) => {}
            }
        }
        if run.has_failed() {
            self.standby = None;
            self.sockets.lose_run();
        }
        Some(Duration::ZERO)
    }

    /// Takes one step of a run if its code is at rest (GATE1). Returns how long to wait.
    fn step(&mut self, stage: &Stage) -> io::Result<Option<Duration>> {
        if !stage.state().is_directed() {
            if !self.sockets.have_demand() {
                return Ok(None);
            }
            stage.state().be_directed_by(&self.waker);
        }
        if !self.rest.is_at_rest(self.stirred_at.elapsed(), self.has_acted) {
            return Ok(Some(self.back_off()));
        }
        // What was sent just before the rest has not been read yet.
        if self.exchange(Some(Duration::ZERO))? {
            return Ok(Some(Duration::ZERO));
        }
        let mut state = stage.state();
        if self.offer(&mut state) | stage.confirm_flushes(&mut state) {
            self.stirred_at = Instant::now();
            return Ok(Some(Duration::ZERO));
        }
        let Some(run) = &mut state.run else { return Ok(Some(Duration::ZERO)) };
        if self.clients != Clients::Threads
            && run.awaits_woken_actor()
            && let Some(left) = PROGRAM_GRACE.checked_sub(self.stirred_at.elapsed())
        {
            return Ok(Some(left));
        }
        let cue = run.next_cue();
        match &cue {
            Cue::Idle => return Ok(Some(self.idle(run))),
            Cue::Reply(reply) => self.sockets.deliver(run, reply),
            Cue::Turn(_) | Cue::Alarm(_) | Cue::Over => {}
        }
        self.await_woken();
        stage.perform(&mut state, cue);
        // The woken code usually ends this wait with its next request.
        Ok(Some(Duration::from_millis(1)))
    }

    fn await_woken(&mut self) {
        let now = Instant::now();
        (self.stirred_at, self.has_acted) = (now, false);
        (self.idle_since, self.span) = (now, FIRST_SPAN_MICROS);
    }

    /// Waits for code that is still awake. After a request that is a matter of microseconds, which polling cannot time.
    fn back_off(&self) -> Duration {
        let (silence, tick) = (self.stirred_at.elapsed(), Duration::from_millis(1));
        if !self.has_acted || silence > tick {
            return tick.max(silence / 16);
        }
        thread::sleep(silence / 4);
        Duration::ZERO
    }

    /// Returns whether that has woken any code.
    fn offer(&mut self, state: &mut State) -> bool {
        let Some(run) = &mut state.run else { return false };
        let mut stubborn = Vec::new();
        let has_closed = self.sockets.offer(run, |run, actor| {
            self.refusal_count += u32::from(run.is_unwinding(actor));
            let is_stubborn = run.is_unwinding(actor) && self.refusal_count > REFUSAL_COUNT_MAX;
            stubborn.extend(is_stubborn.then_some(actor));
            !is_stubborn
        });
        stubborn.into_iter().for_each(|actor| state.give_up(actor));
        has_closed
    }

    /// Lets simulated time pass, but not far ahead of an actor that may be waiting in real time. Returns how long to wait.
    fn idle(&mut self, run: &mut Run) -> Duration {
        // A program has timers of its own, which may delay one connection while another waits for it.
        let may_hold = self.clients != Clients::Threads && run.has_idle_holder();
        let may_act = run.silent_actor().is_some() || may_hold;
        if !may_act && !run.has_failed() {
            run.pass_time(None);
            return Duration::ZERO;
        }
        let grace = if may_hold && !run.has_failed() { HOLDER_GRACE } else { SILENCE_GRACE };
        if let Some(left) = grace.checked_sub(self.idle_since.elapsed()) {
            return left;
        }
        run.pass_time(Some(self.span));
        (self.idle_since, self.span) = (Instant::now(), self.span.saturating_mul(2));
        Duration::ZERO
    }
}
