//! Morsel-driven parallelism. [`Operator::split`] cuts a pipeline into copies that each read a range of keys, and [`Gather`] runs those as
//! sub-tasks, which the driver may give to other threads.
//!
//! - PAR1: rows and errors come out in the order of the morsels, so they are those of a serial run.
//! - PAR2: morsels and waves are cut by the data, never by the number of threads or by timing (EXE1).

use super::Batch;
use super::append::Append;
use super::memory::Reservation;
use super::query::{BoxOperator, Operator, Place, batch_bytes};
use orrery_base::task::SubTaskBody;
use orrery_base::{BoxFuture, Cx, Result, injected_bug, probe};
use std::collections::VecDeque;

/// Morsels that run side by side, at most.
pub const WAVE_COUNT_MAX: usize = 32;
/// Rows that wait for their turn take about this part of the statement's memory, and no more than so many bytes.
const BUFFER_SHARE: usize = 4;
const BUFFER_BYTES_MAX: usize = 32 << 20;

/// See [`Operator::split`].
pub type Split<'a> = BoxFuture<'a, Result<Option<Vec<BoxOperator>>>>;

/// Splits `input`, and puts an operator over each morsel.
pub fn split_under<'a, O: Operator + 'static>(
    cx: &'a Cx,
    input: &'a mut BoxOperator,
    mut over: impl FnMut(BoxOperator) -> O + Send + 'a,
) -> Split<'a> {
    Box::pin(async move {
        let morsels = input.split(cx).await?;
        Ok(morsels.map(|all| all.into_iter().map(|it| Box::new(over(it)) as BoxOperator).collect()))
    })
}

/// The rows of a pipeline, computed in waves of morsels.
pub struct Gather {
    /// After the split it only holds what its morsels share.
    source: Option<BoxOperator>,
    is_new: bool,
    morsels: VecDeque<Morsel>,
    /// Morsels of the next wave.
    width: usize,
    buffer_bytes: usize,
    reservation: Reservation,
}

struct Morsel {
    /// `None` after its last row, or its error.
    operator: Option<BoxOperator>,
    ready: VecDeque<Result<Batch>>,
    /// Of all rows that it has given so far.
    total_bytes: usize,
}

impl Gather {
    /// The first waves are narrow, because the consumer may stop early.
    pub fn new(source: BoxOperator, place: &Place) -> Self {
        Gather { source: Some(source), is_new: true, width: 2, ..Gather::of(Vec::new(), place) }
    }

    /// The rows of these operators, end to end.
    pub fn of(morsels: Vec<BoxOperator>, place: &Place) -> Self {
        Gather {
            source: None,
            is_new: false,
            morsels: morsels.into_iter().map(Morsel::new).collect(),
            width: WAVE_COUNT_MAX,
            buffer_bytes: (place.shared.memory.budget_bytes() / BUFFER_SHARE).min(BUFFER_BYTES_MAX),
            reservation: place.shared.memory.reserve(None),
        }
    }

    /// Says how many bytes each morsel is going to give.
    #[must_use]
    pub fn expecting(mut self, morsel_bytes: usize) -> Self {
        self.width = self.fitting_width(morsel_bytes);
        self
    }

    /// Cuts `source` into up to `part_count` runs of morsels, and gives what the operators `over` those make of them. `over` is told
    /// how many there are.
    async fn of_parts(
        cx: &Cx,
        mut source: BoxOperator,
        part_count: usize,
        place: &Place,
        over: &(dyn Fn(BoxOperator, usize) -> BoxOperator + Sync),
    ) -> Result<Gather> {
        let Some(morsels) = source.split(cx).await?.filter(|it| !it.is_empty()) else {
            return Ok(Gather::of(vec![over(source, 1)], place));
        };
        let (count, mut morsels) = (part_count.min(morsels.len()), morsels.into_iter());
        let parts = (0..count).map(|done| {
            let len = morsels.len() / (count - done);
            over(Box::new(Append::new(morsels.by_ref().take(len).collect())), count)
        });
        Ok(Gather { source: Some(source), ..Gather::of(parts.collect(), place) })
    }

    /// A power of two, which most numbers of threads divide.
    fn fitting_width(&self, morsel_bytes: usize) -> usize {
        1 << (self.buffer_bytes / (morsel_bytes + morsel_bytes / 4 + 1)).clamp(2, WAVE_COUNT_MAX).ilog2()
    }

    async fn step(&mut self, cx: &Cx) -> Result<Option<Batch>> {
        if std::mem::take(&mut self.is_new)
            && let Some(source) = &mut self.source
        {
            let morsels = source.split(cx).await?.unwrap_or_else(|| Vec::from_iter(self.source.take()));
            self.morsels = morsels.into_iter().map(Morsel::new).collect();
        }
        loop {
            let is_alone = self.morsels.len() == 1;
            let Some(first) = self.morsels.front_mut() else {
                self.source = None;
                return Ok(None);
            };
            if let Some(batch) = first.ready.pop_front().transpose()? {
                self.reservation.set(self.reservation.bytes() - batch_bytes(&batch));
                return Ok(Some(batch));
            }
            match &mut first.operator {
                None => drop(self.morsels.pop_front()),
                // One that has outgrown its buffer streams the rest.
                Some(operator) if is_alone || first.total_bytes > 0 => match operator.next(cx).await? {
                    None => first.operator = None,
                    batch => return Ok(batch),
                },
                Some(_) => self.run_wave(cx).await?,
            }
        }
    }

    async fn run_wave(&mut self, cx: &Cx) -> Result<()> {
        probe!(cx.hooks(), "exec: morsels run side by side");
        let width = self.width.min(self.morsels.len());
        let limit_bytes = self.buffer_bytes / width;
        let task =
            |it: Morsel| -> SubTaskBody<Morsel> { Box::new(move |cx| Box::pin(it.fill(cx, limit_bytes))) };
        let tasks = self.morsels.drain(..width).map(task).collect();
        let mut filled = cx.join(tasks).await?;
        if injected_bug!(cx.hooks(), MorselsOutOfOrder) {
            filled.reverse();
        }
        self.reservation.set(filled.iter().map(|it| it.total_bytes).sum());
        let largest = filled.iter().map(|it| it.total_bytes).max().unwrap_or(0);
        self.width = self.fitting_width(largest).min(4 * self.width);
        filled.into_iter().rev().for_each(|it| self.morsels.push_front(it));
        Ok(())
    }
}

impl Morsel {
    fn new(operator: BoxOperator) -> Morsel {
        Morsel { operator: Some(operator), ready: VecDeque::new(), total_bytes: 0 }
    }

    /// Runs it to its end, or until it has given more than so many bytes.
    async fn fill(mut self, cx: Cx, limit_bytes: usize) -> Result<Morsel> {
        while let Some(operator) = self.operator.as_mut().filter(|_| self.total_bytes <= limit_bytes) {
            let next = operator.next(&cx).await.transpose();
            match &next {
                Some(Ok(batch)) => self.total_bytes += batch_bytes(batch),
                _ => self.operator = None,
            }
            self.ready.extend(next);
        }
        Ok(self)
    }
}

impl Operator for Gather {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(self.step(cx))
    }

    fn split<'a>(&'a mut self, cx: &'a Cx) -> Split<'a> {
        Box::pin(async move {
            let Some(source) = self.source.as_mut().filter(|_| self.is_new) else { return Ok(None) };
            let morsels = source.split(cx).await?;
            self.is_new = false;
            if morsels.is_none() {
                self.morsels.extend(self.source.take().map(Morsel::new));
            }
            Ok(morsels)
        })
    }
}

/// Makes the operator of a part from its input and the number of parts.
pub type OverPart = Box<dyn Fn(BoxOperator, usize) -> BoxOperator + Send + Sync>;

/// [`Gather::of_parts`], from the first time that it is asked for rows.
pub struct InParts {
    waiting: Option<(BoxOperator, usize, Place, OverPart)>,
    running: Option<Gather>,
}

impl InParts {
    pub fn boxed(source: BoxOperator, part_count: usize, place: &Place, over: OverPart) -> BoxOperator {
        Box::new(InParts { waiting: Some((source, part_count, place.clone(), over)), running: None })
    }
}

impl Operator for InParts {
    fn next<'a>(&'a mut self, cx: &'a Cx) -> BoxFuture<'a, Result<Option<Batch>>> {
        Box::pin(async move {
            if let Some((source, part_count, place, over)) = self.waiting.take() {
                self.running = Some(Gather::of_parts(cx, source, part_count, &place, &*over).await?);
            }
            let Some(running) = &mut self.running else { return Ok(None) };
            running.step(cx).await
        })
    }
}
