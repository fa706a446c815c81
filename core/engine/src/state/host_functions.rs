//! The functions that a program has registered with its session. Plans hold only their signatures, so no other session can call them.

use orrery_base::{Error, Result, SqlState};
use orrery_types::catalog::Function;
use orrery_types::catalog::access::HostFunctions;
use orrery_types::datum::Datum;
use std::sync::Arc;

pub type HostCallback = Box<dyn Fn(Vec<Datum>) -> Result<Datum> + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Registered {
    pub(crate) signatures: HostFunctions,
    callbacks: Vec<Arc<HostCallback>>,
}

impl Registered {
    /// Replaces a function of the same name and parameter types.
    pub(crate) fn insert(&mut self, function: Function, callback: HostCallback) {
        let types = Vec::from_iter(function.parameters.iter().map(|it| it.ty));
        if let Some(place) =
            self.signatures.0.iter().position(|it| it.name == function.name && it.takes_the_same(&types))
        {
            self.signatures.0.remove(place);
            drop(self.callbacks.remove(place));
        }
        self.signatures.0.push(Arc::new(function));
        self.callbacks.push(Arc::new(callback));
    }

    pub(crate) fn call(&self, function: &Arc<Function>, args: Vec<Datum>) -> Result<Datum> {
        let place = self.signatures.0.iter().position(|it| Arc::ptr_eq(it, function));
        let place = place.ok_or_else(|| {
            Error::new(
                SqlState::UNDEFINED_FUNCTION,
                format!("function {} is no longer registered", function.name),
            )
        })?;
        self.callbacks[place](args)
    }
}
