//! Functions that the program gives to SQL, and the notices that SQL's routines give to the program.

use crate::session::Session;
use crate::{Connection, Error, Result, SqlState, Value};
use orrery_types::datum::Datum;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// A message of `RAISE` below the level of an exception.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Notice {
    /// `DEBUG`, `LOG`, `INFO`, `NOTICE` or `WARNING`.
    pub severity: &'static str,
    /// Its SQLSTATE, message, detail and hint.
    pub report: Error,
}

impl Connection {
    /// The notices raised since the last call, oldest first, including those of failed statements. The newest 16 MB are kept.
    pub fn take_notices(&mut self) -> Result<Vec<Notice>> {
        let notices = match &self.session {
            Session::Embedded(session) => session.take_notices(),
            #[cfg(unix)]
            Session::Attached(session) => {
                session.call(&self.link, &orrery_wire::attach::Call::TakeNotices)?
            }
            #[cfg(not(target_family = "wasm"))]
            Session::Simulated(session) => session.simulation.take_notices(session.number),
            #[cfg(not(target_family = "wasm"))]
            Session::Remote(session) => session.remote()?.take_notices(),
        };
        Ok(notices.into_iter().map(|it| Notice { severity: it.severity.name(), report: it.report }).collect())
    }

    /// Lets this connection's statements call `function`, on the thread that runs them. `signature` is written as in CREATE FUNCTION:
    /// `slug(text) RETURNS text STRICT`. The result is cast as a parameter would be. A function with the same name and parameter
    /// types is replaced. Errors: 42601, 42704 or 42P13 for the signature; 0A000 when attached to a server.
    pub fn create_function(
        &mut self,
        signature: &str,
        function: impl Fn(&[Value]) -> Result<Value> + Send + Sync + 'static,
    ) -> Result<()> {
        let callback = move |args: Vec<Datum>| {
            let args = Vec::from_iter(args.into_iter().map(Value::from_datum));
            let panicked =
                |_| Error::new(SqlState::EXTERNAL_ROUTINE_EXCEPTION, "a function of the program panicked");
            Ok(catch_unwind(AssertUnwindSafe(|| function(&args))).map_err(panicked)??.to_datum())
        };
        #[cfg(unix)]
        if let Session::Attached(session) = &self.session
            && session.is_guest()
        {
            return session.program.add_function(signature, std::sync::Arc::new(callback), |request| {
                session.request(request, false)
            });
        }
        let session = self.session.embedded().ok_or_else(|| {
            Error::unsupported("a function of a process that is attached to a server or a simulation")
        })?;
        session.create_function(signature, Box::new(callback))
    }
}
