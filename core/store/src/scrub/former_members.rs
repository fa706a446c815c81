//! An erasure waits while a replaced or removed node has left objects. They are not removed here (TIERING3), because that node's file may
//! live on as a plain database. The search runs beside the store's housekeeping, so a slow bucket holds up no checkpoint.

use super::ScrubState;
use super::Scrubber;
use orrery_base::task::lock;
use orrery_base::{Cx, Result};
use std::task::Poll;

#[derive(Default)]
pub(super) struct Search {
    is_wanted: bool,
    /// What the last search says that an erasure waits for; [`ScrubState::Done`] for nothing.
    answer: Option<ScrubState>,
}

impl Scrubber<'_> {
    /// What the scrub waits for, if anything. While it waits, each call starts another search.
    pub(super) fn wait_for_former_members(self) -> Option<ScrubState> {
        let answer = {
            let mut search = lock(&self.store.scrub.former_members);
            if search.answer.take_if(|answer| *answer == ScrubState::Done).is_some() {
                return None;
            }
            search.is_wanted = true;
            search.answer.clone()
        };
        self.store.wake_housekeeping();
        answer.or(Some(ScrubState::Waiting("a listing of object storage".to_owned())))
    }

    /// It is polled with the housekeeping, and never returns.
    pub(crate) async fn search_for_former_members(self, cx: &Cx) {
        let search = &self.store.scrub.former_members;
        loop {
            std::future::poll_fn(|_| if lock(search).is_wanted { Poll::Ready(()) } else { Poll::Pending })
                .await;
            let answer = self.find_former_member(cx).await;
            let answer = answer.unwrap_or_else(|error| {
                ScrubState::Waiting(format!("a listing of object storage ({})", error.message()))
            });
            *lock(search) = Search { is_wanted: false, answer: Some(answer) };
        }
    }

    async fn find_former_member(self, cx: &Cx) -> Result<ScrubState> {
        let folders = self.store.pages.objects().folders_of_cluster(cx, self.store.log_id()).await?;
        let status = self.store.shared().member().expect("only a node searches").status();
        let is_former =
            |node| node == status.number || status.members.iter().all(|member| member.number != node);
        Ok(folders.into_iter().find(|(_, node)| is_former(*node)).map_or(
            ScrubState::Done,
            |(folder, node)| {
                ScrubState::Waiting(format!(
                    "an operator to remove the folder {folder} of a former node {node} from object storage"
                ))
            },
        ))
    }
}
