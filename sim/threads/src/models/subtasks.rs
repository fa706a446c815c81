//! Sub-tasks: a task offers parts of itself, another thread may take them or drop them half-way, and the task gets every result once.

use super::{Model, block_on};
use crate::parts::task::{SubTask, SubTaskBody, Task};
use crate::sync::{Arc, Mutex, lock};
use orrery_base::disk::{DiskOp, DiskReply};
use orrery_base::{Result, SimHooks};
use shuttle::thread;
use std::mem::ManuallyDrop;
use std::task::Poll;

const FORGOTTEN: &str = "a part that was begun elsewhere is neither ended nor given back";

pub const MODEL: Model = Model { name: "subtasks", run, wrong_forms: &[FORGOTTEN] };

/// Asks the disk twice, then answers.
fn part(number: u64) -> SubTaskBody<u64> {
    Box::new(move |cx| {
        Box::pin(async move {
            cx.disk(DiskOp::List).await?;
            cx.disk(DiskOp::List).await?;
            Ok(number)
        })
    })
}

fn run(wrong: Option<&'static str>) {
    let offered: Arc<Mutex<Vec<SubTask>>> = Arc::default();
    let mut helper = None;
    let mut task = Task::new(SimHooks::quiet(), |cx| async move { cx.join(vec![part(1), part(2)]).await });
    let answer: Result<Vec<u64>> = block_on(|waker| {
        let answer = task.poll(waker, 1);
        lock(&offered).extend(task.take_subtasks());
        helper.get_or_insert_with(|| {
            let offered = offered.clone();
            thread::spawn(move || {
                while let Some(subtask) = pop(&offered) {
                    help(subtask, wrong);
                }
            })
        });
        for request in task.take_requests() {
            request.complete(Ok(DiskReply::Files(Vec::new())));
        }
        answer
    });
    assert_eq!(answer.expect("no part fails"), [1, 2]);
    helper.into_iter().for_each(|helper| helper.join().expect("the helper ends"));
}

fn pop(offered: &Mutex<Vec<SubTask>>) -> Option<SubTask> {
    lock(offered).pop()
}

/// What a thread of the drivers' pool does; wrongly, it leaves after the first poll.
fn help(mut subtask: SubTask, wrong: Option<&str>) {
    let mut poll_count = 0;
    block_on(|waker| {
        poll_count += 1;
        let answer = subtask.poll(waker, 1);
        for request in subtask.take_requests() {
            request.complete(Ok(DiskReply::Files(Vec::new())));
        }
        if poll_count == 1 && answer.is_pending() && wrong.is_some() {
            return Poll::Ready(());
        }
        answer
    });
    // Neither ended nor dropped, which would give it back.
    let subtask = ManuallyDrop::new(subtask);
    if wrong.is_none() {
        drop(ManuallyDrop::into_inner(subtask));
    }
}
