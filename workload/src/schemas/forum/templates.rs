//! What is asked of the forum.

use super::tables::{self, BOARDS, MESSAGES, POSTS, THREADS, USERS};
use crate::calendar::Pattern::{Leisure, Nightly, Office};
use crate::stream::Template;
use crate::value::values;

pub static TEMPLATES: &[Template] = &[
    Template {
        name: "profile",
        share: 110,
        pattern: Leisure,
        sql: "SELECT handle, language, karma FROM users WHERE id = $1",
        values: |client| values![client.popular(&USERS)],
    },
    Template {
        name: "sign_in",
        share: 50,
        pattern: Leisure,
        sql: "SELECT id, handle FROM users WHERE lower(email) = $1",
        values: |client| {
            let id = client.popular(&USERS);
            values![tables::email(&client.data, id).to_lowercase()]
        },
    },
    Template {
        name: "complete_handle",
        share: 50,
        pattern: Leisure,
        sql: "SELECT id, handle FROM users WHERE handle >= $1 AND handle < $2 ORDER BY handle LIMIT 8",
        values: |client| {
            let id = client.any(&USERS);
            let typed = &tables::handle(&client.data, id)[..4];
            values![typed, format!("{typed}zzz")]
        },
    },
    Template {
        name: "board_page",
        share: 120,
        pattern: Leisure,
        sql: "SELECT t.id, t.title, u.handle FROM threads t JOIN users u ON u.id = t.author_id \
              WHERE t.board_id = $1 ORDER BY t.started_at DESC LIMIT 20",
        values: |client| values![client.popular(&BOARDS)],
    },
    Template {
        name: "thread_page",
        share: 160,
        pattern: Leisure,
        sql: "SELECT u.handle, p.score, p.body FROM posts p JOIN users u ON u.id = p.author_id \
              WHERE p.thread_id = $1 AND p.state = 'visible' ORDER BY p.written_at LIMIT 20",
        values: |client| values![client.popular(&THREADS)],
    },
    Template {
        name: "posts_of_user",
        share: 50,
        pattern: Leisure,
        sql: "SELECT t.title, p.score FROM posts p JOIN threads t ON t.id = p.thread_id \
              WHERE p.author_id = $1 ORDER BY p.written_at DESC LIMIT 10",
        values: |client| values![client.popular(&USERS)],
    },
    Template {
        name: "feed",
        share: 60,
        pattern: Leisure,
        sql: "SELECT p.id, p.author_id, p.score FROM follows f JOIN posts p ON p.author_id = f.followee_id \
              WHERE f.follower_id = $1 AND p.written_at >= $2 ORDER BY p.written_at DESC LIMIT 20",
        values: |client| values![client.any(&USERS), client.period(30).0],
    },
    Template {
        name: "follower_count",
        share: 50,
        pattern: Leisure,
        sql: "SELECT count(*) FROM follows WHERE followee_id = $1",
        values: |client| values![client.popular(&USERS)],
    },
    Template {
        name: "inbox",
        share: 60,
        pattern: Leisure,
        sql: "SELECT sender_id, body FROM messages \
              WHERE recipient_id = $1 AND folder = $2 ORDER BY sent_at DESC LIMIT 10",
        values: |client| values![client.popular(&USERS), client.draws.pick_skewed(&["inbox", "archive"])],
    },
    Template {
        name: "count_view",
        share: 130,
        pattern: Leisure,
        sql: "UPDATE threads SET view_count = view_count + 1 WHERE id = $1",
        values: |client| values![client.popular(&THREADS)],
    },
    Template {
        name: "write_post",
        share: 80,
        pattern: Leisure,
        sql: "INSERT INTO posts VALUES ($1, $2, $3, $4, $5, $6, $7)",
        values: |client| {
            let id = client.new_id(&POSTS);
            [tables::post(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "send_message",
        share: 30,
        pattern: Leisure,
        sql: "INSERT INTO messages VALUES ($1, $2, $3, $4, $5, $6)",
        values: |client| {
            let id = client.new_id(&MESSAGES);
            [tables::message(&client.data, id), values![client.now()]].concat()
        },
    },
    Template {
        name: "empty_spam",
        share: 15,
        pattern: Leisure,
        sql: "DELETE FROM messages WHERE recipient_id = $1 AND folder = 'spam'",
        values: |client| values![client.popular(&USERS)],
    },
    Template {
        name: "flagged_posts",
        share: 25,
        pattern: Office,
        sql: "SELECT p.id, u.handle, t.title \
              FROM posts p JOIN users u ON u.id = p.author_id JOIN threads t ON t.id = p.thread_id \
              JOIN boards b ON b.id = t.board_id \
              WHERE p.state = 'flagged' AND b.language = $1 ORDER BY p.score, p.id LIMIT 20",
        values: |client| values![tables::language_of_board(client.popular(&BOARDS))],
    },
    Template {
        name: "top_authors",
        share: 10,
        pattern: Nightly,
        sql: "SELECT author_id, count(*), sum(score) FROM posts WHERE written_at >= $1 AND written_at < $2 \
              GROUP BY author_id ORDER BY sum(score) DESC, author_id LIMIT 10",
        values: |client| {
            let (from, to) = client.period(3);
            values![from, to]
        },
    },
];
