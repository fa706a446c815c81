/* C as a guest that takes over from a killed owner. The argument is an empty folder. */

#define _POSIX_C_SOURCE 200809L
#undef NDEBUG
#include <assert.h>
#include <orrery.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

/* Makes a table, tells the parent, and serves for as long as that lives. */
static void own(int parent)
{
    orrery_database *db;
    orrery_connection *con;
    char byte = 0;

    assert(orrery_open("shared.db", NULL, &db) == ORRERY_OK);
    assert(orrery_connect(db, &con) == ORRERY_OK);
    assert(orrery_run(con, "create table t as select 1 as n") == ORRERY_OK);
    assert(write(parent, &byte, 1) == 1);
    _exit(read(parent, &byte, 1) != 0);
}

int main(int argc, char **argv)
{
    orrery_database *db;
    orrery_connection *con;
    orrery_statement *sum;
    int ends[2];
    char byte;

    assert(argc == 2 && chdir(argv[1]) == 0);
    assert(socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0);
    pid_t owner = fork();
    assert(owner >= 0);
    assert(close(ends[owner == 0 ? 0 : 1]) == 0);
    if (owner == 0)
        own(ends[1]);
    assert(read(ends[0], &byte, 1) == 1);

    assert(orrery_open("shared.db", "exclusive=on", &db) == ORRERY_ERROR);
    assert(strcmp(orrery_error_sqlstate(), "55006") == 0);
    assert(orrery_open("shared.db", NULL, &db) == ORRERY_OK);
    assert(orrery_connect(db, &con) == ORRERY_OK);
    assert(orrery_prepare(con, "select sum(n) from t", &sum) == ORRERY_OK);
    assert(orrery_run(con, "insert into t values (10)") == ORRERY_OK);
    assert(orrery_run(con, "begin; insert into t values (100)") == ORRERY_OK);

    assert(kill(owner, SIGKILL) == 0 && waitpid(owner, NULL, 0) == owner);
    assert(orrery_run(con, "insert into t values (1000)") == ORRERY_ERROR);
    assert(strcmp(orrery_error_sqlstate(), "40001") == 0);
    assert(orrery_run(con, "rollback") == ORRERY_OK);
    assert(orrery_step(sum) == ORRERY_ROW);
    assert(strcmp(orrery_column_text(sum, 0), "11") == 0);

    assert(orrery_finalize(sum) == ORRERY_OK);
    assert(orrery_disconnect(con) == ORRERY_OK);
    assert(orrery_close(db) == ORRERY_OK);
    return 0;
}
