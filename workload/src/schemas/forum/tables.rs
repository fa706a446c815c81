//! The forum's rows. Threads are started in their author's language; who started one writes much of it; those who write
//! most are followed most; posts that are flagged or hidden have low scores.

use crate::data::{Data, Size, Table};
use crate::value::Value::{self, Timestamp};
use crate::value::values;

const LANGUAGES: [&str; 5] = ["en", "es", "de", "ja", "fi"];
const BOARDS_A_LANGUAGE: u64 = 6;
const FOLLOWS_A_USER: u64 = 5;
const USER_COUNT: u64 = 10_000;

pub static BOARDS: Table = Table {
    name: "boards",
    columns: &["id bigint PRIMARY KEY", "name text NOT NULL", "language text NOT NULL"],
    size: Size::Fixed(LANGUAGES.len() as u64 * BOARDS_A_LANGUAGE),
    row: |data, id| values![id, data.draws("boards", id).name(), language_of_board(id)],
};

pub static USERS: Table = Table {
    name: "users",
    columns: &[
        "id bigint PRIMARY KEY",
        "handle text NOT NULL",
        "email text NOT NULL",
        "language text NOT NULL",
        "karma bigint NOT NULL",
        "joined_at timestamp NOT NULL",
    ],
    size: Size::Scaled(USER_COUNT),
    row: |data, id| {
        let language = LANGUAGES[language_of_user(data, id) as usize];
        let karma = data.draws("users", id).zipf(10_000, 0);
        values![
            id,
            handle(data, id),
            email(data, id),
            language,
            karma,
            Timestamp(data.early_time(&USERS, id))
        ]
    },
};

pub static THREADS: Table = Table {
    name: "threads",
    columns: &[
        "id bigint PRIMARY KEY",
        "board_id bigint NOT NULL",
        "author_id bigint NOT NULL",
        "title text NOT NULL",
        "view_count bigint NOT NULL",
        "started_at timestamp NOT NULL",
    ],
    size: Size::Scaled(15_000),
    row: |data, id| {
        let (author_id, mut draws) = (author_of_thread(data, id), data.draws("threads", id));
        let language = if draws.percent(90) { language_of_user(data, author_id) } else { 0 };
        let board_id = 1 + language * BOARDS_A_LANGUAGE + draws.zipf(BOARDS_A_LANGUAGE, 0);
        let started_at = Timestamp(data.time(&THREADS, id));
        values![id, board_id, author_id, draws.sentence(6), draws.zipf(100_000, 5), started_at]
    },
};

pub static POSTS: Table = Table {
    name: "posts",
    columns: &[
        "id bigint PRIMARY KEY",
        "thread_id bigint NOT NULL",
        "author_id bigint NOT NULL",
        "state text NOT NULL",
        "score bigint NOT NULL",
        "body text NOT NULL",
        "written_at timestamp NOT NULL",
    ],
    size: Size::Scaled(100_000),
    row: |data, id| [post(data, id), values![Timestamp(data.time(&POSTS, id))]].concat(),
};

pub static FOLLOWS: Table = Table {
    name: "follows",
    columns: &["follower_id bigint", "followee_id bigint", "PRIMARY KEY (follower_id, followee_id)"],
    size: Size::Scaled(USER_COUNT * FOLLOWS_A_USER),
    row: follow,
};

pub static MESSAGES: Table = Table {
    name: "messages",
    columns: &[
        "id bigint PRIMARY KEY",
        "sender_id bigint NOT NULL",
        "recipient_id bigint NOT NULL",
        "folder text NOT NULL",
        "body text NOT NULL",
        "sent_at timestamp NOT NULL",
    ],
    size: Size::Scaled(25_000),
    row: |data, id| [message(data, id), values![Timestamp(data.time(&MESSAGES, id))]].concat(),
};

pub fn language_of_board(id: u64) -> &'static str {
    LANGUAGES[((id - 1) / BOARDS_A_LANGUAGE) as usize]
}

pub fn handle(data: &Data, user_id: u64) -> String {
    format!("{}{user_id}", data.draws("handle", user_id).word())
}

pub fn email(data: &Data, user_id: u64) -> String {
    format!("{}{user_id}@Example.org", data.draws("email", user_id).name())
}

/// A post without its time.
pub fn post(data: &Data, id: u64) -> Vec<Value> {
    let mut draws = data.draws("posts", id);
    // A popular thread if it has been started, else one of the newest.
    let newest = data.contemporary(&THREADS, &POSTS, id).min(data.count(&THREADS));
    let popular = data.popular(&THREADS, &mut draws);
    let thread_id = if popular <= newest { popular } else { newest - draws.zipf(newest, 0) };
    let author_id =
        if draws.percent(30) { author_of_thread(data, thread_id) } else { data.popular(&USERS, &mut draws) };
    let state = draws.pick_weighted(&[("visible", 975), ("hidden", 20), ("flagged", 5)]);
    let votes = draws.zipf(200, 0).cast_signed();
    values![
        id,
        thread_id,
        author_id,
        state,
        if state == "visible" { votes } else { -votes },
        draws.sentence(20)
    ]
}

/// A message without its time.
pub fn message(data: &Data, id: u64) -> Vec<Value> {
    let mut draws = data.draws("messages", id);
    let folder = draws.pick_weighted(&[("inbox", 60), ("archive", 30), ("spam", 10)]);
    // Spam comes from a hundredth of the users, the least known.
    let users = data.count(&USERS);
    let sender_id = match folder {
        "spam" => data.of_rank(&USERS, users - 1 - draws.below(users / 100)),
        _ => data.any(&USERS, &mut draws),
    };
    values![id, sender_id, data.popular(&USERS, &mut draws), folder, draws.sentence(10)]
}

/// Each of a user's follows goes to another band of popularity, a third as wide as the one before: no pair comes twice.
fn follow(data: &Data, number: u64) -> Vec<Value> {
    let (follower_id, band) = ((number - 1) / FOLLOWS_A_USER + 1, (number - 1) % FOLLOWS_A_USER);
    let end = data.count(&USERS) / 3u64.pow(band as u32);
    let first = if band == FOLLOWS_A_USER - 1 { 0 } else { end / 3 };
    values![follower_id, data.of_rank(&USERS, data.draws("follows", number).between(first, end - 1))]
}

fn language_of_user(data: &Data, id: u64) -> u64 {
    data.draws("language", id).zipf(LANGUAGES.len() as u64, 0)
}

fn author_of_thread(data: &Data, id: u64) -> u64 {
    data.popular(&USERS, &mut data.draws("author of thread", id))
}
