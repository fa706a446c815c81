//! A client that changes and reads its own rows, tries to break constraints, drops its partitions and erases rows.

use super::actor::{Actor, is_conflict};
use super::features::Feature;
use super::model::{CLIENT_COUNT, GROUP_COUNT, Holdings, Item, PARTITION_WIDTH, times_of};
use super::{questions, schema};
use crate::workload::erasure::MARKER;
use orrery_base::time::Micros;
use orrery_base::{Error, Result, SqlState};
use orrery_engine::Session;

const STEP_COUNT: u64 = 16;
const PAUSE_MICROS_MAX: Micros = 100_000;
const AMOUNT_MAX: u64 = 10;
const INSERT: &str = "INSERT INTO items (id, t, grp, amount, mail, tags, v)";
const LEVELS: [&str; 4] = ["READ COMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];

struct Client {
    actor: Actor,
    number: u64,
    /// Under row security it has the client's role.
    session: Session,
    owner_session: Session,
    /// Its rows with the changes of the open transaction.
    holdings: Holdings,
}

pub(super) async fn run(mut actor: Actor, number: u64) -> Result<()> {
    let session = questions::reading_session(&mut actor).await?;
    if actor.has(Feature::RowSecurity) {
        actor.run(&session, &format!("SET ROLE client{number}")).await?;
    }
    let mut client =
        Client { owner_session: actor.db.session(), holdings: Holdings::default(), actor, number, session };
    for _ in 0..STEP_COUNT {
        client.actor.pause(PAUSE_MICROS_MAX).await;
        client.holdings = client.actor.shared().accounts[number as usize].committed.clone();
        if let Err(error) = client.step().await {
            client.actor.recover(&client.session, error).await?;
            client.actor.run(&client.owner_session, "ROLLBACK").await?;
        }
    }
    Ok(())
}

/// The values of a new row, from the expressions for its id and from the parameters 2 to 4.
fn values(id: &str) -> String {
    format!("{id}, $2, $3, $4, '{MARKER}' || {id}::int, ARRAY[$3::int], ARRAY[$4::int, 0]::vector")
}

impl Client {
    async fn step(&mut self) -> Result<()> {
        let actor = &mut self.actor;
        // A partition cannot be dropped while a foreign key refers to it.
        let can_drop = (actor.has(Feature::Partitions) || actor.has(Feature::Hypertable))
            && !actor.has(Feature::Cascade);
        match actor.rng.below(16) {
            0..2 if actor.has(Feature::Erase) => self.erase().await,
            2 if can_drop => self.drop_partition().await,
            3 => self.break_constraint().await,
            4..8 => self.read().await,
            8..12 => self.transaction().await,
            _ => {
                let (text, params) = self.draw_change();
                self.commit_by(&self.session, &text, &params).await
            }
        }
    }

    /// Runs the statement that commits [`Client::holdings`].
    async fn commit_by(&self, session: &Session, text: &str, params: &[u64]) -> Result<()> {
        self.actor.shared().accounts[self.number as usize].in_doubt = Some(self.holdings.clone());
        let outcome = self.actor.run_with(session, text, params).await;
        let mut shared = self.actor.shared();
        let account = &mut shared.accounts[self.number as usize];
        account.in_doubt = None;
        outcome?;
        account.committed = self.holdings.clone();
        self.actor
            .features
            .iter()
            .filter(|feature| feature.is_used_by_writes())
            .for_each(|feature| shared.used.add(feature));
        Ok(())
    }

    async fn transaction(&mut self) -> Result<()> {
        let level = *self.actor.rng.pick(&LEVELS);
        self.actor.run(&self.session, &format!("BEGIN ISOLATION LEVEL {level}")).await?;
        for _ in 0..self.actor.rng.range(1..4) {
            let before = self.actor.rng.chance(1, 6).then(|| self.holdings.clone());
            if before.is_some() {
                self.actor.run(&self.session, "SAVEPOINT trial").await?;
            }
            let (text, params) = self.draw_change();
            self.actor.run_with(&self.session, &text, &params).await?;
            if let Some(before) = before {
                self.actor.run(&self.session, "ROLLBACK TO trial").await?;
                self.holdings = before;
            }
            self.actor.pause(PAUSE_MICROS_MAX / 4).await;
        }
        if self.actor.rng.chance(1, 2) {
            self.read().await?;
        }
        match self.actor.rng.below(8) {
            0 => self.actor.run(&self.session, "ROLLBACK").await.map(drop),
            1..6 if self.actor.has(Feature::TwoPhaseCommit) => self.commit_in_two_phases().await,
            _ => self.commit_by(&self.session, "COMMIT", &[]).await,
        }
    }

    /// After a crash, the checker commits what is prepared. So a transaction counts as committed from its PREPARE on.
    async fn commit_in_two_phases(&mut self) -> Result<()> {
        self.commit_by(&self.session, &format!("PREPARE TRANSACTION 'client{}'", self.number), &[]).await?;
        self.actor.pause(PAUSE_MICROS_MAX).await;
        let committed =
            self.actor.run(&self.session, &format!("COMMIT PREPARED 'client{}'", self.number)).await;
        committed
            .map_err(|error| Error::internal(format!("a prepared transaction cannot commit: {error:?}")))?;
        self.actor.note_use(Feature::TwoPhaseCommit);
        Ok(())
    }

    async fn read(&mut self) -> Result<()> {
        let own = self.own_items();
        let all = questions::all(&mut self.actor, self.number, &own, &self.holdings);
        let question = self.actor.rng.pick(&all);
        // The second run may take the fast path, or come from the cache.
        question.ask(&self.actor, &self.session).await?;
        question.ask(&self.actor, &self.session).await
    }

    fn own_items(&self) -> String {
        if self.actor.has(Feature::RowSecurity) {
            "true".to_owned()
        } else {
            questions::owned_by(self.number)
        }
    }

    fn draw_item(&mut self) -> Option<(u64, Item)> {
        let place = self.actor.rng.below(self.holdings.items.len().max(1) as u64);
        self.holdings.items.iter().nth(place as usize).map(|(id, item)| (*id, *item))
    }

    /// Applies a change to [`Client::holdings`], and returns its statement and parameters.
    fn draw_change(&mut self) -> (String, Vec<u64>) {
        let known = self.draw_item();
        let own = self.own_items();
        let rng = &mut self.actor.rng;
        let time = rng.range(times_of(self.number));
        let group = rng.below(GROUP_COUNT);
        let amount = rng.below(AMOUNT_MAX);
        let items = &mut self.holdings.items;
        match (rng.below(14), known) {
            (0..2, Some((id, item))) => {
                items.insert(id, Item { amount, ..item });
                (
                    "UPDATE items SET amount = $3, v = ARRAY[$3::int, 0]::vector WHERE id = $1 AND t = $2"
                        .to_owned(),
                    vec![id, item.time, amount],
                )
            }
            (2, Some((id, item))) => {
                items.insert(id, Item { group, ..item });
                let update = "ON CONFLICT (id, t) DO UPDATE SET grp = excluded.grp, tags = excluded.tags";
                (format!("{INSERT} VALUES ({}) {update}", values("$1")), vec![id, item.time, group, amount])
            }
            (3, Some((id, item))) => {
                items.insert(id, Item { time, ..item });
                self.holdings.moved.insert(id);
                ("UPDATE items SET t = $2 WHERE id = $1".to_owned(), vec![id, time])
            }
            (4, _) => {
                items.values_mut().filter(|item| item.group == group).for_each(|item| item.amount += 1);
                (
                    format!(
                        "UPDATE items SET amount = amount + 1, v = ARRAY[amount + 1, 0]::vector WHERE grp = {group} AND {own}"
                    ),
                    Vec::new(),
                )
            }
            (5, Some((deleted, item))) => {
                self.holdings.remove(|id, _| id == deleted);
                ("DELETE FROM items WHERE id = $1 AND t = $2".to_owned(), vec![deleted, item.time])
            }
            (6, Some((first, _))) => {
                // The ids of one INSERT are a range of the primary key, and no other client's are near them.
                self.holdings.remove(|id, _| (first..first + 3).contains(&id));
                (format!("DELETE FROM items WHERE id >= {first} AND id < {}", first + 3), Vec::new())
            }
            (7..9, Some((id, item))) if self.actor.has(Feature::Cascade) => {
                items.insert(id, Item { note_count: item.note_count + 1, ..item });
                ("INSERT INTO notes SELECT id, t, mail FROM items WHERE id = $1".to_owned(), vec![id])
            }
            (draw, _) => {
                let count = if draw % 2 == 0 { 1 } else { 6 };
                let mut shared = self.actor.shared();
                let first = shared.next_id;
                shared.next_id += 10;
                items.extend(
                    (first..first + count).map(|id| (id, Item { time, group, amount, note_count: 0 })),
                );
                let text = match count {
                    1 => format!("{INSERT} VALUES ({})", values("$1")),
                    _ => format!(
                        "{INSERT} SELECT {} FROM generate_series($1::int, $1::int + {count} - 1) n",
                        values("n")
                    ),
                };
                (text, vec![first, time, group, amount])
            }
        }
    }

    async fn break_constraint(&mut self) -> Result<()> {
        let Some((id, Item { time, .. })) = self.draw_item() else { return Ok(()) };
        let update = |change: &str| format!("UPDATE items SET {change} WHERE id = {id} AND t = {time}");
        let of_neighbour = times_of((self.number + 1) % CLIENT_COUNT).start;
        let mut attempts = vec![
            (None, update("amount = -1"), SqlState::CHECK_VIOLATION),
            (None, update("grp = NULL"), SqlState::NOT_NULL_VIOLATION),
            (
                None,
                format!("INSERT INTO items (id, t, grp) VALUES ({id}, {time}, 0)"),
                SqlState::UNIQUE_VIOLATION,
            ),
            (
                Some(Feature::UniqueIndex),
                format!("INSERT INTO items (id, t, grp, mail) VALUES (0, {time}, 0, '{MARKER}{id}')"),
                SqlState::UNIQUE_VIOLATION,
            ),
            (
                Some(Feature::ForeignKey),
                update(&format!("grp = {GROUP_COUNT}")),
                SqlState::FOREIGN_KEY_VIOLATION,
            ),
            (
                Some(Feature::Cascade),
                format!("INSERT INTO notes VALUES (0, {time})"),
                SqlState::FOREIGN_KEY_VIOLATION,
            ),
            (
                Some(Feature::RowSecurity),
                update(&format!("t = {of_neighbour}")),
                SqlState::INSUFFICIENT_PRIVILEGE,
            ),
        ];
        attempts.retain(|(feature, ..)| feature.is_none_or(|feature| self.actor.has(feature)));
        let (_, text, refusal) = self.actor.rng.pick(&attempts);
        match self.actor.run(&self.session, text).await {
            Err(error) if error.code() == *refusal || is_conflict(&error) => Ok(()),
            outcome => {
                Err(Error::internal(format!("{text} must fail with {refusal}, and gives {outcome:?}")))
            }
        }
    }

    async fn drop_partition(&mut self) -> Result<()> {
        let number = self.actor.rng.range(times_of(self.number)) / PARTITION_WIDTH;
        self.holdings.dropped_amount += self.holdings.remove(|_, item| item.time / PARTITION_WIDTH == number);
        let from = number * PARTITION_WIDTH;
        let statements = match self.actor.has(Feature::Partitions) {
            true => vec![format!("DROP TABLE part{number}"), schema::create_partition(number)],
            false => vec![format!(
                "SELECT drop_chunks('items', older_than => {}, newer_than => {from})",
                from + PARTITION_WIDTH
            )],
        };
        self.commit_as_owner(&statements).await
    }

    /// Erases a row that exists, or one that only the history and the change log still have.
    async fn erase(&mut self) -> Result<()> {
        let mut ids = Vec::from_iter(self.holdings.removed.iter().copied());
        if ids.is_empty() || self.actor.rng.chance(1, 2) {
            let Some((id, _)) = self.draw_item() else { return Ok(()) };
            ids = vec![id];
        }
        let id = *self.actor.rng.pick(&ids);
        let item = self.holdings.items.remove(&id).filter(|_| !self.holdings.moved.contains(&id));
        self.holdings.removed.remove(&id);
        self.holdings.erased.insert(id);
        let condition = match (self.actor.rng.below(3), item) {
            // This matches only the newest versions, and the others must go with them.
            (0, Some(Item { group, amount, .. })) => {
                format!("id = {id} AND grp = {group} AND amount = {amount}")
            }
            (1, _) => format!("id = {id}"),
            _ => format!("mail = '{MARKER}{id}'"),
        };
        self.commit_as_owner(&[
            format!("ERASE FROM items WHERE {condition}"),
            format!("INSERT INTO erased VALUES ({id}, {})", self.number),
        ])
        .await
    }

    async fn commit_as_owner(&self, statements: &[String]) -> Result<()> {
        self.actor.run(&self.owner_session, "BEGIN").await?;
        for statement in statements {
            self.actor.run(&self.owner_session, statement).await?;
        }
        self.commit_by(&self.owner_session, "COMMIT", &[]).await
    }
}
