#ifndef ORRERY_H
#define ORRERY_H

/* Made by cbindgen from capi/src: change it there, then run cargo xtask header. */

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The Arrow C stream interface (arrow.apache.org), which any Arrow library defines in the same way. */
#ifndef ARROW_C_DATA_INTERFACE
#define ARROW_C_DATA_INTERFACE

#define ARROW_FLAG_DICTIONARY_ORDERED 1
#define ARROW_FLAG_NULLABLE 2
#define ARROW_FLAG_MAP_KEYS_SORTED 4

struct ArrowSchema {
    const char *format;
    const char *name;
    const char *metadata;
    int64_t flags;
    int64_t n_children;
    struct ArrowSchema **children;
    struct ArrowSchema *dictionary;
    void (*release)(struct ArrowSchema *);
    void *private_data;
};

struct ArrowArray {
    int64_t length;
    int64_t null_count;
    int64_t offset;
    int64_t n_buffers;
    int64_t n_children;
    const void **buffers;
    struct ArrowArray **children;
    struct ArrowArray *dictionary;
    void (*release)(struct ArrowArray *);
    void *private_data;
};
#endif

#ifndef ARROW_C_STREAM_INTERFACE
#define ARROW_C_STREAM_INTERFACE

struct ArrowArrayStream {
    int (*get_schema)(struct ArrowArrayStream *, struct ArrowSchema *out);
    int (*get_next)(struct ArrowArrayStream *, struct ArrowArray *out);
    const char *(*get_last_error)(struct ArrowArrayStream *);
    void (*release)(struct ArrowArrayStream *);
    void *private_data;
};
#endif

/**
 * The version of this interface, raised when a program built against an older one would break.
 */
#define ORRERY_ABI_VERSION 1

/**
 * What a call came to.
 */
typedef enum {
    /**
     * Done.
     */
    ORRERY_OK = 0,
    /**
     * The database refused: see `orrery_error_sqlstate` and the like.
     */
    ORRERY_ERROR = 1,
    /**
     * A handle is NULL, closed or of another kind, a pointer is NULL, or an index is out of range.
     */
    ORRERY_MISUSE = 2,
    /**
     * `orrery_step`: there is a row.
     */
    ORRERY_ROW = 100,
    /**
     * `orrery_step`: there are no more rows. Key-value calls: the key is not there.
     */
    ORRERY_DONE = 101,
} orrery_status;

/**
 * A column's type, without its modifier.
 */
typedef enum {
    /**
     * Unknown: bare NULLs. Also: no such column.
     */
    ORRERY_TYPE_UNKNOWN = 0,
    /**
     * boolean
     */
    ORRERY_TYPE_BOOLEAN = 1,
    /**
     * smallint
     */
    ORRERY_TYPE_SMALLINT = 2,
    /**
     * integer
     */
    ORRERY_TYPE_INTEGER = 3,
    /**
     * bigint
     */
    ORRERY_TYPE_BIGINT = 4,
    /**
     * real
     */
    ORRERY_TYPE_REAL = 5,
    /**
     * double precision
     */
    ORRERY_TYPE_DOUBLE = 6,
    /**
     * numeric
     */
    ORRERY_TYPE_NUMERIC = 7,
    /**
     * text, character varying
     */
    ORRERY_TYPE_TEXT = 8,
    /**
     * bytea
     */
    ORRERY_TYPE_BYTEA = 9,
    /**
     * date
     */
    ORRERY_TYPE_DATE = 10,
    /**
     * timestamp without time zone
     */
    ORRERY_TYPE_TIMESTAMP = 11,
    /**
     * timestamp with time zone
     */
    ORRERY_TYPE_TIMESTAMPTZ = 12,
    /**
     * interval
     */
    ORRERY_TYPE_INTERVAL = 13,
    /**
     * uuid
     */
    ORRERY_TYPE_UUID = 14,
} orrery_type;

/**
 * What an event says.
 */
typedef enum {
    /**
     * It has a new row.
     */
    ORRERY_EVENT_INSERT = 1,
    /**
     * It has an old and a new row.
     */
    ORRERY_EVENT_UPDATE = 2,
    /**
     * It has an old row.
     */
    ORRERY_EVENT_DELETE = 3,
    /**
     * All rows were deleted.
     */
    ORRERY_EVENT_TRUNCATE = 4,
    /**
     * Forget all rows. In a live query, or with `snapshot`, the current ones follow.
     */
    ORRERY_EVENT_RESET = 5,
    /**
     * Its new row is a row of a snapshot.
     */
    ORRERY_EVENT_READ = 6,
    /**
     * The snapshot is complete.
     */
    ORRERY_EVENT_READY = 7,
} orrery_operation;

/**
 * A connection: one transaction at a time. Threads may share it; a call waits for the one before.
 */
typedef struct orrery_connection orrery_connection;

/**
 * A database. Any number of threads may use it.
 */
typedef struct orrery_database orrery_database;

/**
 * A prepared statement with what is bound to it and the result it gives.
 */
typedef struct orrery_statement orrery_statement;

/**
 * A change stream or a live query. It has a session of its own, with the role and settings of the connection that made it.
 */
typedef struct orrery_subscription orrery_subscription;

/**
 * Called while a statement runs; anything but 0 cancels it.
 */
typedef int (*orrery_progress)(void *context);

/**
 * Takes a pair of `orrery_kv_list`; anything but 0 ends the listing. The bytes are valid during the call.
 */
typedef int (*orrery_kv_each)(void *context,
                              const uint8_t *key,
                              uintptr_t key_len,
                              const uint8_t *value,
                              uintptr_t value_len);

/**
 * An argument of a function. It is valid until the function returns.
 */
typedef struct {
    /**
     * The bytes of a `bytea`, or the text of any other value, followed by a NUL byte. NULL for SQL's NULL.
     */
    const char *text;
    /**
     * How many bytes, without the NUL byte.
     */
    uintptr_t len;
    /**
     * The value of an integer or a boolean, otherwise 0.
     */
    int64_t integer;
    /**
     * The value of a floating-point number or an integer, otherwise 0.
     */
    double real;
} orrery_argument;

/**
 * A scalar function. It gives its result to one of `orrery_result_*`; without that, the result is NULL.
 */
typedef void (*orrery_function)(void *context, uintptr_t count, const orrery_argument *args);

/**
 * A message of `RAISE` below the level of an exception.
 */
typedef struct {
    /**
     * "DEBUG", "LOG", "INFO", "NOTICE" or "WARNING".
     */
    const char *severity;
    /**
     * Five characters.
     */
    const char *sqlstate;
    /**
     * Never NULL.
     */
    const char *message;
    /**
     * NULL when there is none.
     */
    const char *detail;
    /**
     * NULL when there is none.
     */
    const char *hint;
} orrery_notice;

/**
 * Receives a notice, which is valid until it returns.
 */
typedef void (*orrery_notice_receiver)(void *context, const orrery_notice *notice);

/**
 * Its pointers belong to the subscription, and are valid until its next `orrery_next_event`.
 */
typedef struct {
    /**
     * What happened.
     */
    orrery_operation operation;
    /**
     * NULL, or a row for the `orrery_column_*` functions.
     */
    orrery_statement *old_row;
    /**
     * The same.
     */
    orrery_statement *new_row;
    /**
     * Microseconds since 1970; 0 in a snapshot and in a live query.
     */
    int64_t commit_time;
    /**
     * In a live query: the index of a deleted row in the previous result, or of an inserted one in the new result.
     */
    uintptr_t index;
    /**
     * In a live query: whether it completes an update.
     */
    bool is_last;
} orrery_event;

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

/**
 * The version of the interface that the library has: compare with `ORRERY_ABI_VERSION` of the header.
 */
uint32_t orrery_abi_version(void);

/**
 * The version of the library, such as "0.1.0".
 */
const char *orrery_version(void);

/**
 * Opens the database at `path`, making it when it is absent; ":memory:" is one without a file. `options` is NULL or words
 * like "create=off durability=interval seed=7 now=1700000000000000". With key_file=PATH or
 * key_command='COMMAND' the database is encrypted. Other processes can open the file too, unless exclusive=on.
 *
 * # Safety
 * `path` and `options` are NULL or texts that end with a NUL byte; `out` is NULL or a place for a pointer.
 */
orrery_status orrery_open(const char *path,
                          const char *options,
                          orrery_database **out);

/**
 * Opens an encrypted database, or makes one. `key` is what a key file would hold: 32 random bytes, or a passphrase.
 *
 * # Safety
 * As for `orrery_open`; `key` is NULL or points to `key_length` bytes.
 */
orrery_status orrery_open_with_key(const char *path,
                                   const char *options,
                                   const uint8_t *key,
                                   uintptr_t key_length,
                                   orrery_database **out);

/**
 * Closes the database cleanly. Its connections and statements are of no use afterwards, and still to be closed.
 */
orrery_status orrery_close(orrery_database *database);

/**
 * A new connection.
 *
 * # Safety
 * `out` is NULL or a place for a pointer.
 */
orrery_status orrery_connect(orrery_database *database, orrery_connection **out);

/**
 * Closes the connection; an open transaction is rolled back.
 */
orrery_status orrery_disconnect(orrery_connection *connection);

/**
 * Cancels the statement that the connection runs, from any thread; it answers 57014.
 */
orrery_status orrery_interrupt(orrery_connection *connection);

/**
 * Calls `progress(context)` about every `every_ms` milliseconds while a statement of the connection runs or waits, on the
 * thread that runs it. NULL takes it back. The function may call `orrery_interrupt`, and nothing else of this interface.
 *
 * # Safety
 * `progress` is NULL or a function that may be called with `context` from any thread until it is taken back.
 */
orrery_status orrery_on_progress(orrery_connection *connection,
                                 uint32_t every_ms,
                                 orrery_progress progress,
                                 void *context);

/**
 * Runs a text of any number of statements; rows are thrown away. Stops at the first error.
 *
 * # Safety
 * `sql` is NULL or a text that ends with a NUL byte.
 */
orrery_status orrery_run(orrery_connection *connection, const char *sql);

/**
 * Begins a transaction.
 */
orrery_status orrery_begin(orrery_connection *connection);

/**
 * Commits the open transaction; without one, nothing. A transaction that has failed is rolled back, which is an error (25P02).
 */
orrery_status orrery_commit(orrery_connection *connection);

/**
 * Rolls the open transaction back; without one, nothing.
 */
orrery_status orrery_rollback(orrery_connection *connection);

/**
 * Whether a transaction is open, be it failed; false for no connection.
 */
bool orrery_in_transaction(orrery_connection *connection);

/**
 * Whether each statement outside of `orrery_begin` and `orrery_commit` commits by itself: the default.
 */
orrery_status orrery_set_autocommit(orrery_connection *connection, bool autocommit);

/**
 * The hash of the database's logical state: keys and values in order. Reads everything.
 *
 * # Safety
 * `out` is NULL or a place for a number.
 */
orrery_status orrery_state_hash(orrery_database *database, uint64_t *out);

/**
 * The SQLSTATE of this thread's last error, five characters ("HY010" for misuse); NULL before the first. Like the other texts
 * of the error it is valid until the thread's next call that fails.
 */
const char *orrery_error_sqlstate(void);

/**
 * The message of this thread's last error; NULL before the first.
 */
const char *orrery_error_message(void);

/**
 * The second line of this thread's last error; NULL when there is none.
 */
const char *orrery_error_detail(void);

/**
 * The advice of this thread's last error; NULL when there is none.
 */
const char *orrery_error_hint(void);

/**
 * Where in the statement this thread's last error is: 1-based, in characters; 0 when it is not known.
 */
uint32_t orrery_error_position(void);

/**
 * Prepares one statement. Parameters are written `?` or `$1`; all are NULL at first. Names and types are checked at the first step.
 *
 * # Safety
 * `sql` is NULL or a text that ends with a NUL byte; `out` is NULL or a place for a pointer.
 */
orrery_status orrery_prepare(orrery_connection *connection,
                             const char *sql,
                             orrery_statement **out);

/**
 * Closes the statement and its result.
 */
orrery_status orrery_finalize(orrery_statement *statement);

/**
 * Binds NULL to parameter `index`, from 1. As every bind: what the statement still has to give ends, and the next step runs it again.
 */
orrery_status orrery_bind_null(orrery_statement *statement,
                               uintptr_t index);

/**
 * Binds a boolean.
 */
orrery_status orrery_bind_bool(orrery_statement *statement, uintptr_t index, bool value);

/**
 * Binds an integer. It is of the smallest integer type that holds it, and fits the larger ones.
 */
orrery_status orrery_bind_int64(orrery_statement *statement, uintptr_t index, int64_t value);

/**
 * Binds a double: `double precision`, whatever it stands beside.
 */
orrery_status orrery_bind_double(orrery_statement *statement, uintptr_t index, double value);

/**
 * Binds a text; it is copied. A text fits every type, as a literal in quotes does.
 *
 * # Safety
 * `value` is NULL (which binds nothing and is misuse) or a text that ends with a NUL byte.
 */
orrery_status orrery_bind_text(orrery_statement *statement, uintptr_t index, const char *value);

/**
 * Binds bytes; they are copied.
 *
 * # Safety
 * `value` is NULL or points at `len` bytes.
 */
orrery_status orrery_bind_bytes(orrery_statement *statement, uintptr_t index, const uint8_t *value, uintptr_t len);

/**
 * Binds `count` floats as a vector, a halfvec or a real[]; they are copied.
 *
 * # Safety
 * `value` is NULL or points at `count` floats.
 */
orrery_status orrery_bind_floats(orrery_statement *statement, uintptr_t index, const float *value, uintptr_t count);

/**
 * How many parameters it has; 0 for no statement.
 */
uintptr_t orrery_param_count(const orrery_statement *statement);

/**
 * Runs the statement at the first call; gives its next row: `ORRERY_ROW`, and `ORRERY_DONE` when there is none (any more).
 */
orrery_status orrery_step(orrery_statement *statement);

/**
 * Ends the result, so that the next step runs the statement again with what is bound.
 */
orrery_status orrery_reset(orrery_statement *statement);

/**
 * How many rows the last run changed, or gave when its end was reached; -1 when it counts none.
 */
int64_t orrery_row_count(const orrery_statement *statement);

/**
 * Notes what is bound as a row of parameters for `orrery_run_batch`.
 */
orrery_status orrery_add_batch(orrery_statement *statement);

/**
 * Runs the statement once for each row noted, as one transaction (the open one, if one is), and forgets the rows. `row_count` is
 * NULL or gets how many rows were changed.
 *
 * # Safety
 * `row_count` is NULL or a place for a number.
 */
orrery_status orrery_run_batch(orrery_statement *statement,
                               uint64_t *row_count);

/**
 * How many columns the result has: known after the first step; 0 when the statement gives no rows.
 */
uintptr_t orrery_column_count(const orrery_statement *statement);

/**
 * A column's name, from column 0; NULL when there is no such column. Valid until the statement runs again or is closed.
 */
const char *orrery_column_name(const orrery_statement *statement, uintptr_t column);

/**
 * The name of a column's type, such as "numeric(8,2)"; as `orrery_column_name`.
 */
const char *orrery_column_type_name(const orrery_statement *statement, uintptr_t column);

/**
 * A column's type.
 */
orrery_type orrery_column_type(const orrery_statement *statement, uintptr_t column);

/**
 * Whether the value of a column is NULL; true when there is no row or no such column.
 */
bool orrery_column_is_null(const orrery_statement *statement, uintptr_t column);

/**
 * The value of an integer column. Errors: 22004 for NULL, 42804 for another type.
 *
 * # Safety
 * `out` is NULL or a place for a number.
 */
orrery_status orrery_column_int64(const orrery_statement *statement, uintptr_t column, int64_t *out);

/**
 * The value of a real, double precision or numeric column as a double. Errors: 22004 for NULL, 42804 for another type.
 *
 * # Safety
 * `out` is NULL or a place for a number.
 */
orrery_status orrery_column_double(const orrery_statement *statement, uintptr_t column, double *out);

/**
 * The value of a boolean column. Errors: 22004 for NULL, 42804 for another type.
 *
 * # Safety
 * `out` is NULL or a place for a boolean.
 */
orrery_status orrery_column_bool(const orrery_statement *statement, uintptr_t column, bool *out);

/**
 * The value of a column of any type as PostgreSQL's text; NULL for NULL. It ends with a NUL byte and is valid until the next step,
 * bind, reset or finalize. NULL too when there is no row or no such column.
 */
const char *orrery_column_text(const orrery_statement *statement,
                               uintptr_t column);

/**
 * The bytes of a text or bytea column, in place: valid until the next step, bind, reset or finalize. Errors: 42804 for another type. NULL gives
 * `*out` = NULL.
 *
 * # Safety
 * `out` and `len` are NULL or places for a pointer and a number.
 */
orrery_status orrery_column_bytes(const orrery_statement *statement,
                                  uintptr_t column,
                                  const uint8_t **out,
                                  uintptr_t *len);

/**
 * Copies at most `capacity` elements of a vector, halfvec or real[] column to `out`; `*count` is how many it has.
 * Errors: 22004 for NULL, 42804 for another type.
 *
 * # Safety
 * `out` is NULL or a place for `capacity` floats; `count` is NULL or a place for a number.
 */
orrery_status orrery_column_floats(const orrery_statement *statement,
                                   uintptr_t column,
                                   float *out,
                                   uintptr_t capacity,
                                   uintptr_t *count);

/**
 * Sets a key.
 *
 * # Safety
 * `key` and `value` are NULL or point at as many bytes as said.
 */
orrery_status orrery_kv_set(orrery_database *database,
                            const uint8_t *key,
                            uintptr_t key_len,
                            const uint8_t *value,
                            uintptr_t value_len);

/**
 * The value of a key, to be given back with `orrery_free`; `ORRERY_DONE` when there is none.
 *
 * # Safety
 * `key` is NULL or points at as many bytes as said; `value` and `value_len` are NULL or places for a pointer and a number.
 */
orrery_status orrery_kv_get(orrery_database *database,
                            const uint8_t *key,
                            uintptr_t key_len,
                            uint8_t **value,
                            uintptr_t *value_len);

/**
 * Gives back what `orrery_kv_get` gave. NULL is fine.
 *
 * # Safety
 * `bytes` is NULL or came from `orrery_kv_get` with this length, and was not given back before.
 */
void orrery_free(uint8_t *bytes, uintptr_t len);

/**
 * Removes a key; `ORRERY_DONE` when it was not there.
 *
 * # Safety
 * `key` is NULL or points at as many bytes as said.
 */
orrery_status orrery_kv_delete(orrery_database *database, const uint8_t *key, uintptr_t key_len);

/**
 * Calls `each` for the pairs whose keys begin with `prefix`, in order, `limit` at most (0: all).
 *
 * # Safety
 * `prefix` is NULL or points at as many bytes as said; `each` is NULL or a function that may be called with `context`.
 */
orrery_status orrery_kv_list(orrery_database *database,
                             const uint8_t *prefix,
                             uintptr_t prefix_len,
                             uintptr_t limit,
                             orrery_kv_each each,
                             void *context);

/**
 * Gives what is left of the statement's result (all of it before the first step) as an Arrow C stream, which the caller releases.
 * The stream may outlive the statement.
 *
 * # Safety
 * `out` is NULL or a place for a stream; what is there is not released.
 */
orrery_status orrery_arrow_stream(orrery_statement *statement,
                                  struct ArrowArrayStream *out);

/**
 * Inserts the rows of an Arrow C stream into a table, by column name, in one transaction (the open one, if one is). The stream is
 * consumed, also by an error. `row_count` is NULL or gets how many rows.
 *
 * # Safety
 * `table` is NULL or a text that ends with a NUL byte; `stream` is NULL or a stream that was not released; `row_count` is NULL or
 * a place for a number.
 */
orrery_status orrery_insert_arrow(orrery_connection *connection,
                                  const char *table,
                                  struct ArrowArrayStream *stream,
                                  uint64_t *row_count);

/**
 * Lets the connection's statements call `function`. `signature` is written as in CREATE FUNCTION: "slug(text) RETURNS text STRICT".
 *
 * # Safety
 * `signature` is NULL or a text that ends with a NUL byte. `function` may be called with `context`, by whichever thread runs a
 * statement, until the connection is closed. It must not use that connection or its statements.
 */
orrery_status orrery_create_function(orrery_connection *connection,
                                     const char *signature,
                                     orrery_function function,
                                     void *context);

/**
 * Gives the running function's result: an integer, or 0 or 1 for a boolean.
 */
orrery_status orrery_result_int64(int64_t value);

/**
 * Gives the running function's result: a floating-point number.
 */
orrery_status orrery_result_double(double value);

/**
 * Gives the running function's result: the text of a value of its result type. It is copied.
 *
 * # Safety
 * `text` is NULL or a text that ends with a NUL byte.
 */
orrery_status orrery_result_text(const char *text);

/**
 * Gives the running function's result: a `bytea`. It is copied.
 *
 * # Safety
 * `bytes` is NULL or points at `len` bytes.
 */
orrery_status orrery_result_bytes(const uint8_t *bytes, uintptr_t len);

/**
 * Makes the running function fail with SQLSTATE 38000.
 *
 * # Safety
 * `message` is NULL or a text that ends with a NUL byte.
 */
orrery_status orrery_result_error(const char *message);

/**
 * Calls `receiver` for each notice that routines have raised since the last call, oldest first. NULL discards them.
 *
 * # Safety
 * `receiver` is NULL or a function that may be called with `context`.
 */
orrery_status orrery_take_notices(orrery_connection *connection, orrery_notice_receiver receiver, void *context);

/**
 * Follows a table's changes after the position `from`, or from now if that is NULL. With `snapshot`, the table's rows follow each
 * reset, and without `from` it starts with one.
 *
 * # Safety
 * `table` and `from` are NULL or texts that end with a NUL byte; `out` is NULL or a place for a pointer.
 */
orrery_status orrery_subscribe(orrery_connection *connection,
                               const char *table,
                               const char *from,
                               bool snapshot,
                               orrery_subscription **out);

/**
 * Follows the result of a query, with the values that are bound now. The statement may be finalized afterwards. The first update is a
 * reset and an insert for each row; a later one has deletes, then inserts, each by ascending index.
 *
 * # Safety
 * `out` is NULL or a place for a pointer.
 */
orrery_status orrery_live_query(orrery_statement *statement,
                                orrery_subscription **out);

/**
 * Gives the next event: `ORRERY_ROW`, or `ORRERY_DONE` if none comes within the timeout. A negative timeout never passes.
 *
 * # Safety
 * `out` is NULL or a place for an event.
 */
orrery_status orrery_next_event(orrery_subscription *subscription,
                                int64_t timeout_millis,
                                orrery_event *out);

/**
 * Where a change stream resumes after the events taken so far; NULL until its first snapshot is complete. Valid until the next
 * `orrery_next_event`.
 */
const char *orrery_subscription_position(const orrery_subscription *subscription);

/**
 * Closes it. An `orrery_next_event` that waits in another thread fails with 57014.
 */
orrery_status orrery_unsubscribe(orrery_subscription *subscription);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* ORRERY_H */
