/* What commit ec3c1699 added to orrery.h. It is never edited: if it fails, so do users' programs. Its argument is an empty folder. */

#define _POSIX_C_SOURCE 200809L
#undef NDEBUG
#include <assert.h>
#include <orrery.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#define OK(call) assert((call) == ORRERY_OK)
#define SAME(found, expected) assert(strcmp((found), (expected)) == 0)
#define FAILS(call, sqlstate) assert((call) == ORRERY_ERROR && strcmp(orrery_error_sqlstate(), (sqlstate)) == 0)

/* Compiled programs hold the numbers of the events and the order of the fields. */
static void layouts(void)
{
    assert(ORRERY_EVENT_INSERT == 1 && ORRERY_EVENT_UPDATE == 2 && ORRERY_EVENT_DELETE == 3 && ORRERY_EVENT_TRUNCATE == 4);
    assert(ORRERY_EVENT_RESET == 5 && ORRERY_EVENT_READ == 6 && ORRERY_EVENT_READY == 7);
    const orrery_argument argument = {"t", 1, 2, 3.5};
    assert(*argument.text == 't' && argument.len == 1 && argument.integer == 2 && argument.real == 3.5);
    const orrery_notice notice = {"a", "b", "c", "d", "e"};
    assert(*notice.severity == 'a' && *notice.sqlstate == 'b' && *notice.message == 'c' && *notice.detail == 'd' && *notice.hint == 'e');
    const orrery_event event = {ORRERY_EVENT_READ, NULL, NULL, 2, 3, true};
    assert(&event.old_row < &event.new_row && event.commit_time == 2 && event.index == 3 && event.is_last);
}

static void keys(void)
{
    const char *key = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";
    FILE *file = fopen("key", "w");
    assert(file && fputs(key, file) >= 0 && fclose(file) == 0);
    orrery_database *db;
    OK(orrery_open_with_key("secret.db", NULL, (const uint8_t *)key, strlen(key), &db));
    OK(orrery_close(db));
    FAILS(orrery_open("secret.db", NULL, &db), "28K01");
    OK(orrery_open("secret.db", "key_file=key", &db));
    OK(orrery_close(db));
    OK(orrery_open("secret.db", "key_command='cat key'", &db));
    OK(orrery_close(db));
}

static void vectors_in_a_transaction(orrery_connection *con)
{
    orrery_statement *query;
    float found[2];
    uintptr_t count;
    OK(orrery_run(con, "begin; create extension vector"));
    assert(orrery_in_transaction(con));
    OK(orrery_prepare(con, "select $1::vector", &query));
    OK(orrery_bind_floats(query, 1, (const float[]){1.5f, -2, 3}, 3));
    assert(orrery_step(query) == ORRERY_ROW);
    OK(orrery_column_floats(query, 0, found, 2, &count));
    assert(count == 3 && found[0] == 1.5f && found[1] == -2);
    OK(orrery_finalize(query));
    OK(orrery_commit(con));
    assert(!orrery_in_transaction(con));
}

/* Returns its argument, as the kind of result that `context` names. */
static void echo(void *context, uintptr_t count, const orrery_argument *args)
{
    assert(count == 1);
    if (strcmp(context, "int64") == 0)
        OK(orrery_result_int64(args->integer));
    else if (strcmp(context, "double") == 0)
        OK(orrery_result_double(args->real));
    else if (strcmp(context, "text") == 0)
        OK(orrery_result_text(args->text));
    else if (strcmp(context, "bytes") == 0)
        OK(orrery_result_bytes((const uint8_t *)args->text, args->len));
    else
        OK(orrery_result_error(args->text));
}

enum { LINE_BYTES = 100 };

static void format_notice(void *line, const orrery_notice *notice)
{
    snprintf(line, LINE_BYTES, "%s|%s|%s|%s|%s", notice->severity, notice->sqlstate, notice->message, notice->detail, notice->hint);
}

static void functions_and_notices(orrery_connection *con)
{
    const orrery_function function = echo;
    const orrery_notice_receiver receiver = format_notice;
    char line[LINE_BYTES] = "";
    OK(orrery_create_function(con, "i(bigint) returns bigint", function, "int64"));
    OK(orrery_create_function(con, "d(float8) returns float8", function, "double"));
    OK(orrery_create_function(con, "t(text) returns text strict", function, "text"));
    OK(orrery_create_function(con, "b(bytea) returns bytea", function, "bytes"));
    OK(orrery_create_function(con, "fail(text) returns int", function, "error"));
    OK(orrery_run(con, "do $$ begin raise warning '% % % %', i(7), d(1.5), t('a'), b('\\x00ff') using detail = 'd', hint = 'h'; end $$"));
    OK(orrery_take_notices(con, receiver, line));
    SAME(line, "WARNING|01000|7 1.5 a \\x00ff|d|h");
    FAILS(orrery_run(con, "select fail('no')"), "38000");
}

static orrery_event take(orrery_subscription *subscription, orrery_operation operation)
{
    orrery_event event;
    assert(orrery_next_event(subscription, 60000, &event) == ORRERY_ROW && event.operation == operation);
    return event;
}

static void change_streams(orrery_connection *con)
{
    orrery_subscription *stream, *resumed;
    OK(orrery_run(con, "create table t (id int primary key, a text); insert into t values (1, 'one')"));
    OK(orrery_subscribe(con, "t", NULL, true, &stream));
    take(stream, ORRERY_EVENT_RESET);
    SAME(orrery_column_text(take(stream, ORRERY_EVENT_READ).new_row, 1), "one");
    take(stream, ORRERY_EVENT_READY);
    OK(orrery_run(con, "update t set a = 'uno'; delete from t"));
    OK(orrery_run(con, "truncate t"));
    OK(orrery_subscribe(con, "t", orrery_subscription_position(stream), false, &resumed));
    orrery_event event = take(resumed, ORRERY_EVENT_UPDATE);
    SAME(orrery_column_text(event.old_row, 1), "one");
    assert(event.commit_time > 0);
    take(resumed, ORRERY_EVENT_DELETE);
    take(resumed, ORRERY_EVENT_TRUNCATE);
    assert(orrery_next_event(resumed, 0, &event) == ORRERY_DONE);
    OK(orrery_unsubscribe(stream));
    OK(orrery_unsubscribe(resumed));
}

static void live_queries(orrery_connection *con)
{
    orrery_statement *query;
    orrery_subscription *live;
    OK(orrery_run(con, "create table numbers as select 1 as n"));
    OK(orrery_prepare(con, "select n from numbers order by n", &query));
    OK(orrery_live_query(query, &live));
    OK(orrery_finalize(query));
    assert(!take(live, ORRERY_EVENT_RESET).is_last && take(live, ORRERY_EVENT_INSERT).is_last);
    OK(orrery_run(con, "insert into numbers values (2)"));
    assert(take(live, ORRERY_EVENT_INSERT).index == 1);
    OK(orrery_unsubscribe(live));
}

int main(int count, char **arguments)
{
    orrery_database *db;
    orrery_connection *con;
    assert(count == 2 && chdir(arguments[1]) == 0);
    layouts();
    keys();
    OK(orrery_open(":memory:", NULL, &db));
    OK(orrery_connect(db, &con));
    vectors_in_a_transaction(con);
    functions_and_notices(con);
    change_streams(con);
    live_queries(con);
    OK(orrery_disconnect(con));
    OK(orrery_close(db));
    return 0;
}
