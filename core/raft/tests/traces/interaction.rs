//! The commands that drive a group of nodes. A node of the traces has its writes and its applying either done with each `Ready`, or
//! put in two queues that commands work off.

use crate::script::Command;
use crate::show::{self, Text};
use orrery_base::SimHooks;
use orrery_base::rng::Rng;
use orrery_raft::{
    Body, Change, Config, Entry, EntryId, Membership, Message, Node, NodeId, Ready, Receipt, Recovered,
    Refusal, Role, Snapshot, Transition, Write,
};
use std::collections::VecDeque;

const ELECTION_TICKS: u32 = 3;

#[derive(Default)]
pub struct Group {
    members: Vec<Member>,
    network: Vec<Letter>,
    output: Vec<String>,
    is_quiet: bool,
}

struct Member {
    node: Node<Text>,
    config: Config,
    /// As last shown.
    shown: (Option<NodeId>, Role),
    /// The log on its disk, after an index.
    disk: (u64, Vec<Entry<Text>>),
    writes: VecDeque<Write<Text>>,
    applies: VecDeque<Vec<Entry<Text>>>,
}

/// What waits to be delivered.
enum Letter {
    Message(Message<Text>),
    Written(NodeId, Receipt, Option<Snapshot>),
    Applied(NodeId, Vec<Entry<Text>>),
}

impl Letter {
    fn to(&self) -> NodeId {
        match self {
            Letter::Message(Message { to, .. }) | Letter::Written(to, ..) | Letter::Applied(to, _) => *to,
        }
    }

    /// It does not cross the network, so it cannot be dropped.
    fn is_local(&self) -> bool {
        !matches!(self, Letter::Message(it) if it.from != it.to)
    }

    fn show(&self) -> String {
        match self {
            Letter::Message(message) => show::message(message),
            Letter::Written(to, receipt, snapshot) => {
                let (EntryId { term, index }, own) = (receipt.last.unwrap_or_default(), receipt.term);
                format!(
                    "AppendThread->{to} MsgStorageAppendResp Term:{own} Log:{term}/{index}{}",
                    snapshot_suffix(snapshot)
                )
            }
            Letter::Applied(to, entries) => {
                format!("ApplyThread->{to} MsgStorageApplyResp Term:0 Log:0/0{}", show::entries(entries))
            }
        }
    }
}

impl Group {
    pub fn run(&mut self, command: &Command) -> Vec<String> {
        let (ids, was_quiet) = (command.ids(), self.is_quiet);
        let mut refusal = Ok(());
        match command.name.as_str() {
            "log-level" => self.is_quiet = command.arguments[0].0.eq_ignore_ascii_case("none"),
            "add-nodes" => (0..ids[0]).for_each(|_| self.add(command)),
            "stabilize" => {
                self.is_quiet = command.value("log-level").map_or(was_quiet, |it| it == "none");
                self.stabilize(&if ids.is_empty() { (1..=self.members.len() as u64).collect() } else { ids });
                self.is_quiet = was_quiet;
            }
            "deliver-msgs" => self.deliver_as_told(command),
            "process-ready" => self.each(&ids, "handling Ready", Group::handle_ready),
            "process-append-thread" => self.each(&ids, "processing append thread", Group::write_next),
            "process-apply-thread" => self.each(&ids, "processing apply thread", Group::apply_next),
            "raft-state" => {
                self.members.iter().map(state).collect::<Vec<_>>().into_iter().for_each(|it| self.say(it))
            }
            "transfer-leadership" => {
                let [from, to] = ["from", "to"].map(|key| command.number(key).unwrap());
                let _ = self.member(from).node.transfer_leadership(to);
            }
            "_breakpoint" => {}
            _ => refusal = self.run_on(ids[0], command),
        }
        self.output.extend(refusal.err().map(|it| words(it).to_owned()));
        std::mem::take(&mut self.output)
    }

    fn run_on(&mut self, id: NodeId, command: &Command) -> Result<(), Refusal> {
        let second = command.ids().get(1).copied().unwrap_or(0);
        let Member { node, config, disk, .. } = self.member(id);
        let mut lines = Vec::new();
        match command.name.as_str() {
            "campaign" => node.campaign(),
            "forget-leader" => node.forget_leader(),
            "tick-election" => (0..ELECTION_TICKS).for_each(|_| node.tick()),
            "tick-heartbeat" => node.tick(),
            "set-randomized-election-timeout" => {
                node.set_election_timeout(command.number("timeout").unwrap() as u32)
            }
            "report-unreachable" => node.report_unreachable(second),
            "propose" => node.propose(None, Text { text: command.arguments[1].0.clone(), is_v1: false })?,
            "propose-conf-change" => {
                node.propose(
                    Some(change(command)),
                    Text { text: String::new(), is_v1: command.is_on("v1") },
                )?;
            }
            "status" => lines = show::progress(node.peers(), config.window_count_max),
            "raft-log" => lines = stored_log(disk),
            "compact" => {
                node.compact(second);
                disk.1.retain(|it| it.id.index > second);
                disk.0 = second;
                lines = stored_log(disk);
            }
            "send-snapshot" => {
                let body = Body::Snapshot { snapshot: node.applied().clone() };
                let message = Message { from: id, to: second, term: node.hard_state().term, body };
                lines.push(show::message(&message));
                self.network.push(Letter::Message(message));
            }
            other => panic!("line {}: there is no command {other}", command.line),
        }
        lines.into_iter().for_each(|it| self.say(it));
        Ok(())
    }

    fn say(&mut self, text: impl AsRef<str>) {
        self.output.extend(text.as_ref().lines().filter(|_| !self.is_quiet).map(str::to_owned));
    }

    fn member(&mut self, id: NodeId) -> &mut Member {
        &mut self.members[id as usize - 1]
    }

    fn add(&mut self, command: &Command) {
        let config = Config {
            election_ticks: ELECTION_TICKS,
            heartbeat_ticks: 1,
            message_bytes_max: u64::MAX,
            window_count_max: command.number("inflight").map_or(usize::MAX, |it| it as usize),
            window_bytes_max: u64::MAX,
            applying_bytes_max: command.number("max-committed-size-per-ready").unwrap_or(u64::MAX),
            pre_vote: command.is_on("prevote"),
            checks_quorum: command.is_on("checkquorum"),
            reads_by_lease: command.value("read-only") == Some("lease-based"),
            steps_down_when_removed: command.is_on("step-down-on-removal"),
            checks_changes: !command.is_on("disable-conf-change-validation"),
            applies_durable_only: command.is_on("async-storage-writes"),
        };
        let last = command.number("index").map_or(EntryId::default(), |index| EntryId { term: 1, index });
        let learners = command.numbers("learners").into_iter().collect();
        let snapshot = Snapshot {
            last,
            membership: Membership { learners, ..Membership::of(command.numbers("voters")) },
        };
        let (id, recovered) = (self.members.len() as u64 + 1, Recovered { snapshot, ..Recovered::default() });
        let node = Node::new(id, config.clone(), recovered, SimHooks::quiet(), Rng::new(id));
        let (shown, disk) = ((None, Role::Follower), (last.index, Vec::new()));
        self.members.push(Member {
            node,
            config,
            shown,
            disk,
            writes: VecDeque::new(),
            applies: VecDeque::new(),
        });
    }

    fn each(&mut self, ids: &[NodeId], doing: &str, work: fn(&mut Group, NodeId)) {
        for &id in ids {
            if ids.len() > 1 {
                self.say(format!("> {id} {doing}"));
            }
            work(self, id);
        }
    }

    fn stabilize(&mut self, ids: &[NodeId]) {
        /// Its heading; how many times it can be done now; doing it once.
        type Phase = (&'static str, fn(&mut Group, NodeId) -> usize, fn(&mut Group, NodeId));
        let phases: [Phase; 4] = [
            ("handling Ready", |it, id| it.member(id).has_ready().into(), Group::handle_ready),
            (
                "receiving messages",
                |it, id| it.network.iter().any(|letter| letter.to() == id).into(),
                |it, id| _ = it.deliver(id, None, false),
            ),
            ("processing append thread", |it, id| it.member(id).writes.len(), Group::write_next),
            ("processing apply thread", |it, id| it.member(id).applies.len(), Group::apply_next),
        ];
        let mut is_stable = false;
        while !std::mem::replace(&mut is_stable, true) {
            for (doing, count, work) in phases {
                for &id in ids {
                    let count = count(self, id);
                    if count > 0 {
                        is_stable = false;
                        self.say(format!("> {id} {doing}"));
                        (0..count).for_each(|_| work(self, id));
                    }
                }
            }
        }
    }

    fn deliver_as_told(&mut self, command: &Command) {
        let mut count = 0;
        for (key, _) in &command.arguments {
            let dropped = command.numbers(key).into_iter().filter(|_| key == "drop").map(|id| (id, true));
            for (id, drops) in dropped.chain(key.parse().map(|id| (id, false))) {
                count += self.deliver(id, command.value("type"), drops);
            }
        }
        if count == 0 {
            self.say("no messages");
        }
    }

    /// Gives how many there were.
    fn deliver(&mut self, to: NodeId, kind: Option<&str>, drops: bool) -> usize {
        let is_of_kind = |it: &Letter| kind.is_none_or(|kind| it.show().split(' ').nth(1) == Some(kind));
        let is_meant = |it: &mut Letter| it.to() == to && is_of_kind(it) && !(drops && it.is_local());
        let letters: Vec<Letter> = self.network.extract_if(.., is_meant).collect();
        let count = letters.len();
        for letter in letters {
            self.say(format!("{}{}", if drops { "dropped: " } else { "" }, letter.show()));
            if !drops && let Err(refusal) = self.member(to).take(letter) {
                self.say(words(refusal));
            }
        }
        count
    }

    fn handle_ready(&mut self, id: NodeId) {
        let member = self.member(id);
        if !member.has_ready() {
            return self.say("<empty Ready>");
        }
        let is_queued = member.config.applies_durable_only;
        let Ready { mut messages, write, committed, .. } = member.node.ready();
        let mut lines = member.show_ready(write.as_ref(), &committed);
        let answers = write.iter().flat_map(|it| &it.answers);
        messages.extend(answers.filter(|it| !is_queued && it.to != id).cloned());
        let mut sent: Vec<String> = messages.iter().map(show::message).collect();
        if is_queued {
            let with = |head: String, letters: Vec<Letter>| match letters
                .iter()
                .map(Letter::show)
                .collect::<Vec<_>>()
            {
                shown if shown.is_empty() => head,
                shown => format!("{head} Responses:[\n{}\n]", shown.join("\n")),
            };
            sent.extend(write.iter().map(|it| with(show_write(id, it), responses(id, it))));
            if !committed.is_empty() {
                sent.push(with(show_apply(id, &committed), vec![Letter::Applied(id, committed.clone())]));
                member.applies.push_back(committed);
            }
            member.writes.extend(write);
        } else {
            write.iter().for_each(|it| member.write(it));
            member.apply(&committed);
            let own = write.iter().flat_map(|it| responses(id, it)).filter(Letter::is_local);
            own.chain([Letter::Applied(id, committed)]).for_each(|it| _ = member.take(it));
        }
        lines.extend(section("Messages:", sent));
        self.say(lines.join("\n"));
        self.network.extend(messages.into_iter().map(Letter::Message));
    }

    fn write_next(&mut self, id: NodeId) {
        let Some(write) = self.member(id).writes.pop_front() else {
            return self.say("no append work to perform");
        };
        self.member(id).write(&write);
        self.respond(show_write(id, &write), responses(id, &write));
    }

    fn apply_next(&mut self, id: NodeId) {
        let Some(entries) = self.member(id).applies.pop_front() else {
            return self.say("no apply work to perform");
        };
        self.member(id).apply(&entries);
        self.respond(show_apply(id, &entries), vec![Letter::Applied(id, entries)]);
    }

    fn respond(&mut self, work: String, letters: Vec<Letter>) {
        self.say(format!("Processing:\n{work}\nResponses:"));
        letters.iter().for_each(|it| self.say(it.show()));
        self.network.extend(letters);
    }
}

impl Member {
    fn has_ready(&self) -> bool {
        self.node.has_ready() || self.shown != (self.node.leader(), self.node.role())
    }

    fn take(&mut self, letter: Letter) -> Result<(), Refusal> {
        match letter {
            Letter::Message(message) => return self.node.step(message),
            Letter::Written(_, receipt, _) => self.node.record_written(Vec::new(), receipt),
            Letter::Applied(_, entries) => self.node.record_applied(&entries),
        }
        Ok(())
    }

    fn write(&mut self, write: &Write<Text>) {
        if let Some(snapshot) = &write.snapshot {
            self.disk = (snapshot.last.index, Vec::new());
        }
        if let Some(first) = write.entries.first() {
            self.disk.1.retain(|it| it.id.index < first.id.index);
            self.disk.1.extend_from_slice(&write.entries);
        }
    }

    fn apply(&mut self, entries: &[Entry<Text>]) {
        for entry in entries {
            entry.change.iter().for_each(|change| self.node.apply_change(entry.id, change).unwrap());
        }
    }

    fn show_ready(&mut self, write: Option<&Write<Text>>, committed: &[Entry<Text>]) -> Vec<String> {
        let mut lines = vec![format!("Ready MustSync={}:", write.is_some_and(|it| it.must_sync))];
        let now = (self.node.leader(), self.node.role());
        if std::mem::replace(&mut self.shown, now) != now {
            lines.push(format!("Lead:{} State:State{:?}", now.0.unwrap_or(0), now.1));
        }
        if let Some(write) = write {
            lines.extend(write.hard_state.map(show::hard_state));
            lines.extend(section("Entries:", write.entries.iter().map(show::entry).collect()));
            lines.extend(write.snapshot.iter().map(|it| format!("Snapshot {}", show::snapshot(it))));
        }
        lines.extend(section("CommittedEntries:", committed.iter().map(show::entry).collect()));
        lines
    }
}

fn section(heading: &str, lines: Vec<String>) -> Vec<String> {
    if lines.is_empty() { lines } else { [vec![heading.to_owned()], lines].concat() }
}

fn responses(id: NodeId, write: &Write<Text>) -> Vec<Letter> {
    let says_something = write.receipt.last.is_some() || write.snapshot.is_some();
    let written = says_something.then(|| Letter::Written(id, write.receipt, write.snapshot.clone()));
    write.answers.iter().cloned().map(Letter::Message).chain(written).collect()
}

fn show_write(id: NodeId, write: &Write<Text>) -> String {
    let state = write.hard_state.unwrap_or_default();
    let fields = [show::field("Commit", state.commit), show::field("Vote", state.vote.unwrap_or(0))].concat();
    let carried = show::entries(&write.entries) + &snapshot_suffix(&write.snapshot);
    format!("{id}->AppendThread MsgStorageAppend Term:{} Log:0/0{fields}{carried}", state.term)
}

fn show_apply(id: NodeId, entries: &[Entry<Text>]) -> String {
    format!("{id}->ApplyThread MsgStorageApply Term:0 Log:0/0{}", show::entries(entries))
}

fn snapshot_suffix(snapshot: &Option<Snapshot>) -> String {
    snapshot.iter().map(|it| format!("\nSnapshot: {}", show::snapshot(it))).collect()
}

fn state(Member { node, .. }: &Member) -> String {
    let voter = if node.membership().is_voter(node.id()) { "Voter" } else { "Non-Voter" };
    let (term, leader) = (node.hard_state().term, node.leader().unwrap_or(0));
    format!("{}: State{:?} ({voter}) Term:{term} Lead:{leader}", node.id(), node.role())
}

fn stored_log((base, entries): &(u64, Vec<Entry<Text>>)) -> Vec<String> {
    match entries.is_empty() {
        true => vec![format!("log is empty: first index={}, last index={base}", base + 1)],
        false => entries.iter().map(show::entry).collect(),
    }
}

fn change(command: &Command) -> Change {
    let actions = command.actions();
    let transition = match (command.value("transition"), actions.len()) {
        (Some("explicit"), _) => Transition::EnterJoint,
        (Some("implicit"), _) | (_, 2..) => Transition::Joint,
        (_, 0) => Transition::Leave,
        (_, 1) => Transition::Direct,
    };
    Change { transition, actions }
}

fn words(refusal: Refusal) -> &'static str {
    match refusal {
        Refusal::NoLeader => "raft proposal dropped",
        Refusal::UnknownPeer => "raft: cannot step as peer not found",
        Refusal::Malformed | Refusal::LostEntries => panic!("a node of a trace answers {refusal:?}"),
    }
}
