//! Whole runs: a seed always gives the same one, and it does enough to find something.

use orrery_sim::{SeedOptions, canary_lives, run_seed};

#[test]
fn a_seed_is_one_run() {
    for seed in 0..12 {
        let run = |keep_trace| run_seed(seed, &SeedOptions { keep_trace, ..SeedOptions::default() });
        let (one, other) = (run(true), run(false));
        assert_eq!(one.trace_hash, other.trace_hash, "seed {seed}");
        assert_eq!(one.reached, other.reached, "seed {seed}");
        assert!(!one.trace.is_empty() && other.trace.is_empty());
    }
}

/// What a seed is (docs/internals/simulation.md): at least three sessions, 500 operations, a crash with a recovery.
#[test]
fn a_seed_works_crashes_and_recovers() {
    for seed in 100..120 {
        let report = run_seed(seed, &SeedOptions::default());
        assert_eq!(report.exit_code(), 0, "{report}");
        let refused = report.reached.contains_key("sim: damage refused");
        assert!(refused || report.operation_count() >= 500, "{report}");
        assert!(report.crash_count() >= 1, "{report}");
        assert!(refused || report.recovery_count() >= 1, "{report}");
        assert!(report.to_string().ends_with(&format!("rerun: orrery sim --seed {seed}")));
    }
}

/// A run that cannot fail says nothing.
#[test]
fn the_canary_dies() {
    assert!(!canary_lives());
}

/// These crash while a commit that holds an advisory lock is queued, which can tie the store into a reference cycle.
#[test]
fn a_run_frees_its_stores() {
    for seed in [20, 36, 42, 51] {
        let report = run_seed(seed, &SeedOptions::default());
        assert!(!report.reached.contains_key("sim: runs that leaked a store"), "{report}");
    }
}

/// Each text works on 500 rows or more.
#[test]
fn the_rows_of_a_statement_share_their_round_trips_to_a_shard() {
    const SCHEMA: &str = "CREATE TABLE users (id int PRIMARY KEY, name text UNIQUE);
        CREATE TABLE orders (user_id int REFERENCES users ON DELETE CASCADE, id int, code text UNIQUE, PRIMARY KEY (user_id, id));
        CREATE TABLE notes (id int PRIMARY KEY, user_id int REFERENCES users ON DELETE SET NULL, tag text);
        CREATE INDEX ON notes (user_id); CREATE INDEX ON notes (tag);
        INSERT INTO users SELECT n, 'u' || n FROM generate_series(0, 500) n;
        INSERT INTO orders SELECT id, 1, 'o' || id FROM users UNION ALL SELECT 0, id + 2, 'p' || id FROM users;
        INSERT INTO notes SELECT id, id, 't' || id FROM users;
        ALTER TABLE users SHARD BY HASH; ALTER TABLE orders SHARD BY HASH (user_id); ALTER TABLE notes SHARD BY HASH";
    const TEXTS: &[&str] = &[
        "INSERT INTO users SELECT n, 'u' || n FROM generate_series(1, 1000) n ON CONFLICT DO NOTHING",
        "INSERT INTO users SELECT n, 'u' || n FROM generate_series(1, 1000) n ON CONFLICT (id) DO UPDATE SET id = users.id",
        "INSERT INTO users SELECT n, 'u' || n FROM generate_series(1, 1000) n ON CONFLICT (name) DO UPDATE SET id = users.id",
        "UPDATE orders SET id = -id",
        "DELETE FROM users WHERE id > 0",
        "DELETE FROM users WHERE id = 0",
        "SELECT id FROM users FOR UPDATE",
        "INSERT INTO orders SELECT id, -1 FROM users; INSERT INTO orders SELECT id, -2 FROM users",
        "SELECT code FROM orders WHERE user_id = ANY (ARRAY(SELECT generate_series(1, 500)))",
        "SELECT count(*) FROM notes WHERE tag = ANY (ARRAY(SELECT 't' || n FROM generate_series(1, 500) n))",
        "SET LOCAL enable_hashjoin = off; SET LOCAL enable_mergejoin = off;
            SELECT code FROM generate_series(1, 500) n LEFT JOIN orders ON user_id = n",
    ];
    let counts = orrery_sim::shards::round_trips::count(SCHEMA, TEXTS).unwrap();
    assert!(counts.iter().all(|count| (1..50).contains(count)), "{counts:?}");
}

mod shards_page {
    use orrery_sim::shards::interactive::{Bank, Command, View, account_at};

    #[track_caller]
    fn until(bank: &mut Bank, holds: impl Fn(&View) -> bool) -> View {
        let end = bank.now() + 90_000_000;
        while !holds(&bank.view()) || bank.view().shards.iter().any(|it| it.is_changing) {
            assert!(bank.now() < end && bank.view().finding.is_none(), "{:?}", bank.view());
            bank.advance_to(bank.now() + 100_000);
        }
        bank.view()
    }

    fn starts(view: &View) -> Vec<u8> {
        view.shards.iter().map(|it| account_at(&it.span.start)).collect()
    }

    #[test]
    fn commands_split_move_and_fail_over() {
        let bank = &mut Bank::new(7, 5);
        let id = until(bank, |it| starts(it) == [0, 33, 66]).shards[0].id;
        bank.act(Command::Split(id));
        let right = until(bank, |it| starts(it) == [0, 16, 33, 66]).shards[1].id;
        bank.act(Command::MergeLeft(right));
        let view = until(bank, |it| starts(it) == [0, 33, 66]);
        let node = (1..=5).find(|it| !view.shards[0].replicas.contains(it)).unwrap();
        let place = usize::from(node) - 1;
        bank.act(Command::MoveTo(id, place));
        until(bank, |it| it.shards[0].replicas.contains(&node));
        bank.act(Command::MoveTo(id, place));
        until(bank, |it| it.shards[0].leader == Some(node));
        bank.act(Command::PullPlug(place));
        until(bank, |it| it.shards.iter().all(|it| it.leader.is_some() && !it.replicas.contains(&node)));
        bank.act(Command::ToggleHotSpot);
        until(bank, |it| starts(it).last() >= Some(&80));
        bank.act(Command::Check);
        assert!(until(bank, |it| it.answer == "pass").committed_count > 100);
    }

    #[test]
    fn a_run_does_not_depend_on_the_frames() {
        let [one, other] = [1, 125].map(|frame_count| {
            let mut bank = Bank::new(3, 4);
            (1..=frame_count).for_each(|it| bank.advance_to(4_000_000 * it / frame_count));
            bank.view()
        });
        assert!(one == other && one.committed_count > 0, "{one:?} {other:?}");
    }
}
