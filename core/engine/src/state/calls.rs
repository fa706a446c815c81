//! The state of calls of routines: what a statement knows of the calls around it, and the compiled routines that a session keeps.

use orrery_base::BoxFuture;
use orrery_base::task::lock;
use orrery_exec::Batch;
use orrery_expr::routine::Routine;
use orrery_pl::{Instance, Location};
use orrery_sql::bind::Bound;
use orrery_types::catalog::Catalog;
use orrery_types::catalog::access::WithheldColumns;
use std::sync::{Arc, Mutex};
use std::task::Poll;

/// How many compiled routines a session keeps.
const IDLE_COUNT_MAX: usize = 128;

/// A part of [`super::transaction::Scope`].
#[derive(Clone, Default)]
pub(crate) struct CallScope {
    /// The call that the statement stands in.
    pub(crate) frame: Option<Arc<Frame>>,
    /// Where in that routine.
    pub(crate) location: Option<Location>,
    /// The statement, and the catalog of its snapshot.
    pub(crate) bound: Option<Arc<Bound>>,
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// The columns that the statement did not see. The row types of the routines that it calls lack them too.
    pub(crate) withheld: WithheldColumns,
    /// A procedure that the statement calls may end the transaction.
    pub(crate) may_commit: bool,
    /// A call that the statement made has failed, so its error is no reason to restart.
    pub(crate) has_failed: bool,
    /// The statement is the query of a FOR loop, and may be left in here instead of being run.
    pub(crate) loop_query: Option<Arc<super::open_query::OpenQuery>>,
    pub(crate) row_parameters: RowParameters,
}

/// What binding must know of the rows in the parameters of a routine's statement, since an ALTER may have changed their type.
#[derive(Clone, Default)]
pub(crate) enum RowParameters {
    /// There is nothing to check.
    #[default]
    Current,
    MadeUnder(Arc<Catalog>),
    /// Binding has found other fields, and has failed before the statement did anything.
    Outdated,
}

/// One call.
pub(crate) struct Frame {
    pub(crate) caller: CallScope,
    pub(crate) depth: usize,
    /// When the client's statement began.
    pub(crate) statement_start: u64,
    /// How many of the calls are triggers.
    pub(crate) trigger_depth: u32,
    /// Its statements only read, and see the caller's snapshot: it is STABLE or IMMUTABLE.
    pub(crate) keeps_snapshot: bool,
    /// So do all calls inside it, because the caller reads the past or is in the middle of a schema change.
    pub(crate) is_frozen: bool,
    pub(crate) transition_tables: Vec<(usize, Arc<Vec<Batch>>)>,
    pub(crate) stack: Arc<CallStack>,
}

impl CallScope {
    /// The suspended statements around this one, innermost first.
    pub(crate) fn callers(&self) -> impl Iterator<Item = &CallScope> {
        std::iter::successors(Some(self), |it| Some(&it.frame.as_ref()?.caller)).skip(1)
    }

    /// The catalog of a statement that takes no snapshot of its own.
    pub(crate) fn kept_catalog(&self) -> Option<Arc<Catalog>> {
        self.frame.as_ref().filter(|it| it.keeps_snapshot).and_then(|_| self.catalog.clone())
    }
}

/// Keeps nested calls on the heap, so that the depth of a recursion does not depend on the thread's stack.
#[derive(Default)]
pub(crate) struct CallStack(Mutex<Option<BoxFuture<'static, ()>>>);

impl CallStack {
    /// Runs the outermost call. Only the innermost call is polled at any time.
    pub(crate) async fn run<T>(&self, outermost: impl Future<Output = T>) -> T {
        let (mut outermost, mut nested) = (std::pin::pin!(outermost), Vec::<BoxFuture<'static, ()>>::new());
        std::future::poll_fn(|context| {
            loop {
                if let Some(innermost) = nested.last_mut() {
                    if innermost.as_mut().poll(context).is_ready() {
                        nested.pop();
                        continue;
                    }
                } else if let Poll::Ready(result) = outermost.as_mut().poll(context) {
                    return Poll::Ready(result);
                }
                let Some(next) = lock(&self.0).take() else { return Poll::Pending };
                nested.push(next);
            }
        })
        .await
    }

    /// Has [`CallStack::run`] run a nested call.
    pub(crate) fn nest<T: Send + 'static>(
        &self,
        call: BoxFuture<'static, T>,
    ) -> impl Future<Output = T> + use<T> {
        let result = Arc::new(Mutex::new(None));
        let sender = result.clone();
        *lock(&self.0) = Some(Box::pin(async move {
            let value = call.await;
            *lock(&sender) = Some(value);
        }));
        std::future::poll_fn(move |_| lock(&result).take().map_or(Poll::Pending, Poll::Ready))
    }
}

/// The most recently used is last.
#[derive(Default)]
pub(crate) struct IdleRoutines(Vec<Instance>);

impl IdleRoutines {
    pub(crate) fn take(&mut self, routine: &Arc<Routine>) -> Option<Instance> {
        let place =
            self.0.iter().rposition(|it| Arc::ptr_eq(it.routine(), routine) || it.routine() == routine)?;
        Some(self.0.remove(place))
    }

    pub(crate) fn put(&mut self, instance: Instance) {
        if self.0.len() >= IDLE_COUNT_MAX {
            self.0.remove(0);
        }
        self.0.push(instance);
    }
}
