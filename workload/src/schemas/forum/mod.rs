//! A forum: most statements want the newest few of a long list, and a few users and threads draw most of the traffic.

mod tables;
mod templates;

use super::Definition;
use tables::{BOARDS, FOLLOWS, MESSAGES, POSTS, THREADS, USERS};

pub static DEFINITION: Definition = Definition {
    tables: &[&BOARDS, &USERS, &THREADS, &POSTS, &FOLLOWS, &MESSAGES],
    templates: templates::TEMPLATES,
    indexes: &[
        "CREATE INDEX users_email ON users (lower(email))",
        "CREATE INDEX users_handle ON users (handle)",
        "CREATE INDEX threads_board ON threads (board_id, started_at)",
        "CREATE INDEX posts_thread ON posts (thread_id, written_at)",
        "CREATE INDEX posts_author ON posts (author_id, written_at)",
        "CREATE INDEX posts_state ON posts (state, score, id)",
        "CREATE INDEX posts_written ON posts (written_at)",
        "CREATE INDEX follows_followee ON follows (followee_id)",
        "CREATE INDEX messages_folder ON messages (recipient_id, folder, sent_at)",
    ],
    // A filter flags half of all posts, and most boards are merged into one.
    drift: &[
        "UPDATE posts SET state = 'flagged' WHERE id % 2 = 0",
        "UPDATE threads SET board_id = 1 WHERE id % 10 > 0",
    ],
};
