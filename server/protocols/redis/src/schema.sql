CREATE SCHEMA IF NOT EXISTS redis;
CREATE TABLE redis.keys (
    db bigint, key bytea, type text NOT NULL, value bytea, expires_ms bigint, length bigint NOT NULL, head bigint NOT NULL,
    hash bigint NOT NULL, long_key bytea, PRIMARY KEY (db, key));
CREATE INDEX keys_by_hash ON redis.keys (hash);
CREATE INDEX keys_by_expiry ON redis.keys (expires_ms) WHERE expires_ms IS NOT NULL;
CREATE TABLE redis.hashes (
    db bigint, key bytea, hash bigint, field bytea, long_field bytea, value bytea NOT NULL, PRIMARY KEY (db, key, hash, field));
CREATE TABLE redis.sets (db bigint, key bytea, hash bigint, member bytea, long_member bytea, PRIMARY KEY (db, key, hash, member));
CREATE TABLE redis.sorted_sets (
    db bigint, key bytea, hash bigint, member bytea, long_member bytea, score float8 NOT NULL, PRIMARY KEY (db, key, hash, member));
CREATE INDEX sorted_sets_by_score ON redis.sorted_sets (db, key, score, member);
CREATE TABLE redis.lists (db bigint, key bytea, place bigint, value bytea NOT NULL, PRIMARY KEY (db, key, place));
CREATE TABLE redis.streams (db bigint, key bytea, id bytea, id_text text NOT NULL, fields bytea[] NOT NULL, PRIMARY KEY (db, key, id));
CREATE TABLE redis.stream_groups (db bigint, key bytea, group_name bytea, last_id bytea NOT NULL, PRIMARY KEY (db, key, group_name));
CREATE TABLE redis.stream_consumers (
    db bigint, key bytea, group_name bytea, consumer bytea, seen_ms bigint NOT NULL, active_ms bigint,
    PRIMARY KEY (db, key, group_name, consumer));
CREATE TABLE redis.stream_pending (
    db bigint, key bytea, group_name bytea, id bytea, consumer bytea NOT NULL, delivered_ms bigint NOT NULL, deliveries bigint NOT NULL,
    PRIMARY KEY (db, key, group_name, id));
