/* Change streams and live queries from C. */

#undef NDEBUG
#include <assert.h>
#include <orrery.h>
#include <pthread.h>
#include <string.h>

static orrery_event take(orrery_subscription *subscription, orrery_operation operation)
{
    orrery_event event;
    assert(orrery_next_event(subscription, 0, &event) == ORRERY_ROW);
    assert(event.operation == operation);
    return event;
}

static void *wait_until_closed(void *subscription)
{
    orrery_event event;
    orrery_status status = orrery_next_event(subscription, -1, &event);
    assert(status == ORRERY_MISUSE || (status == ORRERY_ERROR && strcmp(orrery_error_sqlstate(), "57014") == 0));
    return NULL;
}

int main(void)
{
    orrery_database *db;
    orrery_connection *con;
    orrery_statement *query;
    orrery_subscription *stream, *resumed, *live;
    orrery_event event;
    pthread_t waiter;

    assert(orrery_open(":memory:", NULL, &db) == ORRERY_OK && orrery_connect(db, &con) == ORRERY_OK);
    assert(orrery_run(con, "create table t (id integer primary key, a text); insert into t values (1, 'one')") == ORRERY_OK);
    assert(orrery_subscribe(con, NULL, NULL, false, &stream) == ORRERY_MISUSE);
    assert(orrery_subscribe(con, "t", "x", false, &stream) == ORRERY_ERROR);
    assert(orrery_subscribe(con, "t", NULL, true, &stream) == ORRERY_OK);
    take(stream, ORRERY_EVENT_RESET);
    assert(strcmp(orrery_column_name(take(stream, ORRERY_EVENT_READ).new_row, 1), "a") == 0);
    assert(orrery_subscription_position(stream) == NULL);
    take(stream, ORRERY_EVENT_READY);
    assert(orrery_next_event(stream, 1, &event) == ORRERY_DONE);

    assert(orrery_prepare(con, "select a from t where id > ? order by id", &query) == ORRERY_OK);
    assert(orrery_bind_int64(query, 1, 0) == ORRERY_OK);
    assert(orrery_live_query(query, &live) == ORRERY_OK && orrery_finalize(query) == ORRERY_OK);
    assert(!take(live, ORRERY_EVENT_RESET).is_last && take(live, ORRERY_EVENT_INSERT).is_last);

    assert(orrery_run(con, "begin; update t set a = 'uno'; insert into t values (2, 'two'); commit") == ORRERY_OK);
    event = take(stream, ORRERY_EVENT_UPDATE);
    assert(strcmp(orrery_column_text(event.old_row, 1), "one") == 0 && strcmp(orrery_column_text(event.new_row, 1), "uno") == 0);
    assert(event.commit_time > 0);
    assert(orrery_subscribe(con, "t", orrery_subscription_position(stream), false, &resumed) == ORRERY_OK);
    assert(take(resumed, ORRERY_EVENT_INSERT).old_row == NULL);
    assert(take(live, ORRERY_EVENT_DELETE).index == 0);
    assert(take(live, ORRERY_EVENT_INSERT).index == 0);
    assert(take(live, ORRERY_EVENT_INSERT).index == 1);

    assert(pthread_create(&waiter, NULL, wait_until_closed, resumed) == 0);
    assert(orrery_next_event(live, 20, &event) == ORRERY_DONE);
    assert(orrery_unsubscribe(resumed) == ORRERY_OK && pthread_join(waiter, NULL) == 0);
    assert(orrery_unsubscribe(stream) == ORRERY_OK && orrery_unsubscribe(live) == ORRERY_OK);
    assert(orrery_next_event(stream, 0, &event) == ORRERY_MISUSE && orrery_column_text(event.new_row, 0) == NULL);
    assert(orrery_disconnect(con) == ORRERY_OK && orrery_close(db) == ORRERY_OK);
    return 0;
}
