/* C on a database that a server has open. The argument is its file. */

#undef NDEBUG
#include <assert.h>
#include <orrery.h>
#include <string.h>

int main(int argc, char **argv)
{
    orrery_database *db;
    orrery_connection *con;
    orrery_statement *query;

    assert(argc == 2);
    assert(orrery_open(argv[1], "seed=1", &db) == ORRERY_ERROR);
    assert(strcmp(orrery_error_sqlstate(), "0A000") == 0);

    assert(orrery_open(argv[1], NULL, &db) == ORRERY_OK);
    assert(orrery_connect(db, &con) == ORRERY_OK);
    assert(orrery_run(con, "create table stock (id integer primary key, price numeric(8,2))") == ORRERY_OK);
    assert(orrery_run(con, "insert into stock values (1, 19.9)") == ORRERY_OK);
    assert(orrery_run(con, "insert into stock values (1)") == ORRERY_ERROR);
    assert(strcmp(orrery_error_sqlstate(), "23505") == 0);

    assert(orrery_prepare(con, "select price from stock where id = ?", &query) == ORRERY_OK);
    assert(orrery_bind_int64(query, 1, 1) == ORRERY_OK);
    assert(orrery_step(query) == ORRERY_ROW);
    assert(strcmp(orrery_column_text(query, 0), "19.90") == 0);
    assert(orrery_step(query) == ORRERY_DONE);
    assert(orrery_finalize(query) == ORRERY_OK);

    assert(orrery_disconnect(con) == ORRERY_OK);
    assert(orrery_close(db) == ORRERY_OK);
    return 0;
}
