//! Every SQLSTATE that Orrery raises itself, with its meaning. `docs/reference/errors.md` is generated from this list.

use crate::SqlState;

/// A row of the reference of errors.
#[derive(Clone, Copy, Debug)]
pub struct ErrorCode {
    pub code: SqlState,
    /// The name of its constant.
    pub name: &'static str,
    pub meaning: &'static str,
}

macro_rules! sqlstates {
    ($(#[doc = $meaning:literal] $name:ident = $code:literal;)*) => {
        impl SqlState {
            $(#[doc = $meaning] pub const $name: SqlState = SqlState(*$code);)*
        }

        /// In the order of their codes.
        pub const ALL: &[ErrorCode] =
            &[$(ErrorCode { code: SqlState::$name, name: stringify!($name), meaning: $meaning.trim_ascii() }),*];
    };
}

sqlstates! {
    /// The statement succeeded. Notices and the audit log carry this code.
    SUCCESSFUL_COMPLETION = b"00000";
    /// A warning, which does not stop the statement.
    WARNING = b"01000";
    /// A connection could not be made or used.
    CONNECTION_EXCEPTION = b"08000";
    /// The connection was lost.
    CONNECTION_FAILURE = b"08006";
    /// Nobody knows whether the commit happened. Look at the data before you run the transaction again.
    TRANSACTION_RESOLUTION_UNKNOWN = b"08007";
    /// The other side sent a message that the protocol does not allow.
    PROTOCOL_VIOLATION = b"08P01";
    /// Orrery does not have this feature, or not in this combination. The message names it.
    FEATURE_NOT_SUPPORTED = b"0A000";
    /// This privilege cannot be granted in this way.
    INVALID_GRANT_OPERATION = b"0LP01";
    /// `GET STACKED DIAGNOSTICS` or `RAISE` without arguments ran outside an exception handler.
    NO_ACTIVE_HANDLER = b"0Z002";
    /// An XPath expression is not valid.
    INVALID_ARGUMENT_FOR_XQUERY = b"10608";
    /// No branch of a PL/pgSQL `CASE` matched, and it has no `ELSE`.
    CASE_NOT_FOUND = b"20000";
    /// A subquery gave more than one row, or one statement would change a row twice.
    CARDINALITY_VIOLATION = b"21000";
    /// A value is not acceptable, for a reason that has no code of its own.
    DATA_EXCEPTION = b"22000";
    /// A text is longer than its column allows.
    STRING_DATA_RIGHT_TRUNCATION = b"22001";
    /// A number does not fit its type.
    NUMERIC_VALUE_OUT_OF_RANGE = b"22003";
    /// NULL was given where a value is needed.
    NULL_VALUE_NOT_ALLOWED = b"22004";
    /// A PL/pgSQL variable cannot be assigned, for example because it is a constant.
    ERROR_IN_ASSIGNMENT = b"22005";
    /// A text is not a date or a time.
    INVALID_DATETIME_FORMAT = b"22007";
    /// A date or a time is out of range.
    DATETIME_FIELD_OVERFLOW = b"22008";
    /// The offset of a time zone is out of range.
    INVALID_TIME_ZONE_DISPLACEMENT_VALUE = b"22009";
    /// An escape character is used wrongly in a pattern.
    INVALID_USE_OF_ESCAPE_CHARACTER = b"2200C";
    /// A text must not be empty here.
    ZERO_LENGTH_CHARACTER_STRING = b"2200F";
    /// A sequence has reached its limit. Change its column to `bigint`, or raise `MAXVALUE`.
    SEQUENCE_GENERATOR_LIMIT_EXCEEDED = b"2200H";
    /// An XML document is needed, and the value is only content.
    NOT_AN_XML_DOCUMENT = b"2200L";
    /// An XML document is not well formed.
    INVALID_XML_DOCUMENT = b"2200M";
    /// XML content is not well formed.
    INVALID_XML_CONTENT = b"2200N";
    /// The length of a substring is negative.
    SUBSTRING_ERROR = b"22011";
    /// A number was divided by zero.
    DIVISION_BY_ZERO = b"22012";
    /// The offset of a window frame is negative.
    INVALID_PRECEDING_OR_FOLLOWING_SIZE = b"22013";
    /// The argument of `ntile` is not positive.
    INVALID_ARGUMENT_FOR_NTILE = b"22014";
    /// A field of an interval is out of range.
    INTERVAL_FIELD_OVERFLOW = b"22015";
    /// The position given to `nth_value` is not positive.
    INVALID_ARGUMENT_FOR_NTH_VALUE = b"22016";
    /// A regular expression is not valid, or is too large.
    INVALID_REGULAR_EXPRESSION = b"2201B";
    /// The logarithm of zero or of a negative number was asked for.
    INVALID_ARGUMENT_FOR_LOGARITHM = b"2201E";
    /// A power or a root has no real result.
    INVALID_ARGUMENT_FOR_POWER_FUNCTION = b"2201F";
    /// The bounds or the count given to `width_bucket` are not valid.
    INVALID_ARGUMENT_FOR_WIDTH_BUCKET = b"2201G";
    /// `LIMIT` is negative.
    INVALID_ROW_COUNT_IN_LIMIT_CLAUSE = b"2201W";
    /// `OFFSET` is negative.
    INVALID_ROW_COUNT_IN_RESULT_OFFSET_CLAUSE = b"2201X";
    /// Some bytes are not a character of the encoding.
    CHARACTER_NOT_IN_REPERTOIRE = b"22021";
    /// An argument, an option or a setting has a value that is not allowed.
    INVALID_PARAMETER_VALUE = b"22023";
    /// An escape sequence is not valid.
    INVALID_ESCAPE_SEQUENCE = b"22025";
    /// A bit string does not have the length that its type needs.
    STRING_DATA_LENGTH_MISMATCH = b"22026";
    /// A subscript or the dimensions of an array do not fit.
    ARRAY_SUBSCRIPT_ERROR = b"2202E";
    /// The seed of `TABLESAMPLE … REPEATABLE` is NULL.
    INVALID_TABLESAMPLE_REPEAT = b"2202G";
    /// The size of a `TABLESAMPLE` is out of range.
    INVALID_TABLESAMPLE_ARGUMENT = b"2202H";
    /// A JSON object that must have unique keys has one twice.
    DUPLICATE_JSON_OBJECT_KEY_VALUE = b"22030";
    /// A JSON path cannot read a value as a date or a time.
    INVALID_ARGUMENT_FOR_SQL_JSON_DATETIME = b"22031";
    /// A subscript in a JSON path is not valid, or is out of bounds.
    INVALID_SQL_JSON_SUBSCRIPT = b"22033";
    /// A JSON path gave several items where one is needed.
    MORE_THAN_ONE_SQL_JSON_ITEM = b"22034";
    /// A JSON path gave no item where one is needed.
    NO_SQL_JSON_ITEM = b"22035";
    /// A JSON path needs a number, and found something else.
    NON_NUMERIC_SQL_JSON_ITEM = b"22036";
    /// An operator in a JSON path needs exactly one item.
    SINGLETON_SQL_JSON_ITEM_REQUIRED = b"22038";
    /// A strict JSON path needs an array, and found something else.
    SQL_JSON_ARRAY_NOT_FOUND = b"22039";
    /// A strict JSON path names a member that the object lacks.
    SQL_JSON_MEMBER_NOT_FOUND = b"2203A";
    /// A JSON path applies a sign to something that is no number.
    SQL_JSON_NUMBER_NOT_FOUND = b"2203B";
    /// A strict JSON path needs an object, and found something else.
    SQL_JSON_OBJECT_NOT_FOUND = b"2203C";
    /// `JSON_VALUE` found an array or an object.
    SQL_JSON_SCALAR_REQUIRED = b"2203F";
    /// A JSON item cannot be converted to the type that was asked for.
    SQL_JSON_ITEM_CANNOT_BE_CAST = b"2203G";
    /// A text is not a value of the type, such as `'abc'` for an integer.
    INVALID_TEXT_REPRESENTATION = b"22P02";
    /// A binary parameter or field is not a value of the type.
    INVALID_BINARY_REPRESENTATION = b"22P03";
    /// A file given to `COPY` does not have the format that was stated.
    BAD_COPY_FILE_FORMAT = b"22P04";
    /// A character does not exist in the client's encoding.
    UNTRANSLATABLE_CHARACTER = b"22P05";
    /// A column that is `NOT NULL` would be NULL.
    NOT_NULL_VIOLATION = b"23502";
    /// A foreign key would refer to a row that does not exist.
    FOREIGN_KEY_VIOLATION = b"23503";
    /// A primary key or a unique index already has this key.
    UNIQUE_VIOLATION = b"23505";
    /// A row fails a `CHECK` constraint, or fits no partition.
    CHECK_VIOLATION = b"23514";
    /// A row conflicts with another under an `EXCLUDE` constraint.
    EXCLUSION_VIOLATION = b"23P01";
    /// The cursor is not on a row.
    INVALID_CURSOR_STATE = b"24000";
    /// The statement is not allowed in the present state of the transaction.
    INVALID_TRANSACTION_STATE = b"25000";
    /// The statement cannot run inside a transaction block, or not after its first query.
    ACTIVE_SQL_TRANSACTION = b"25001";
    /// The transaction or the database is read-only.
    READ_ONLY_SQL_TRANSACTION = b"25006";
    /// The statement needs a transaction block. Send `BEGIN` first.
    NO_ACTIVE_SQL_TRANSACTION = b"25P01";
    /// An earlier statement of this transaction failed. Send `ROLLBACK`.
    IN_FAILED_SQL_TRANSACTION = b"25P02";
    /// The client was idle in a transaction for longer than `idle_in_transaction_session_timeout`.
    IDLE_IN_TRANSACTION_SESSION_TIMEOUT = b"25P03";
    /// No prepared statement has this name.
    INVALID_SQL_STATEMENT_NAME = b"26000";
    /// A trigger changed a row that its own statement was about to change.
    TRIGGERED_DATA_CHANGE_VIOLATION = b"27000";
    /// The server's rules or the role's attributes do not allow this login.
    INVALID_AUTHORIZATION_SPECIFICATION = b"28000";
    /// The database is encrypted and no key was given, or the key's file or command failed.
    ENCRYPTION_KEY_MISSING = b"28K01";
    /// The key is not that of this database.
    ENCRYPTION_KEY_WRONG = b"28K02";
    /// The password or the token is wrong.
    INVALID_PASSWORD = b"28P01";
    /// Other objects depend on this one. Drop them first, or add `CASCADE`.
    DEPENDENT_OBJECTS_STILL_EXIST = b"2BP01";
    /// A routine ran `COMMIT` or `ROLLBACK` where it may not.
    INVALID_TRANSACTION_TERMINATION = b"2D000";
    /// A function ended without `RETURN`.
    NO_RETURN_STATEMENT = b"2F005";
    /// No cursor has this name.
    INVALID_CURSOR_NAME = b"34000";
    /// A function of the host program failed, or the endpoint of a language model did.
    EXTERNAL_ROUTINE_EXCEPTION = b"38000";
    /// A cryptographic function or a trigger function could not do its work.
    EXTERNAL_ROUTINE_INVOCATION_EXCEPTION = b"39000";
    /// No savepoint has this name.
    INVALID_SAVEPOINT_SPECIFICATION = b"3B001";
    /// No database has this name.
    INVALID_CATALOG_NAME = b"3D000";
    /// No schema has this name.
    UNDEFINED_SCHEMA = b"3F000";
    /// The transaction conflicted with another, or was lost in a failover. Run it again from its beginning.
    SERIALIZATION_FAILURE = b"40001";
    /// Transactions waited for each other, and this one was ended. Run it again from its beginning.
    DEADLOCK_DETECTED = b"40P01";
    /// The role lacks a privilege, or a row-level security policy refuses the row.
    INSUFFICIENT_PRIVILEGE = b"42501";
    /// The statement is not valid SQL.
    SYNTAX_ERROR = b"42601";
    /// A text is not a valid name.
    INVALID_NAME = b"42602";
    /// A column's definition is not valid.
    INVALID_COLUMN_DEFINITION = b"42611";
    /// A name is too long.
    NAME_TOO_LONG = b"42622";
    /// A column of this name exists already, or is listed twice.
    DUPLICATE_COLUMN = b"42701";
    /// Several tables of the query have a column of this name. Put the table's name before it.
    AMBIGUOUS_COLUMN = b"42702";
    /// No column has this name. A name with capital letters needs double quotes.
    UNDEFINED_COLUMN = b"42703";
    /// No type, role, index, setting or other object has this name.
    UNDEFINED_OBJECT = b"42704";
    /// An object of this name exists already.
    DUPLICATE_OBJECT = b"42710";
    /// Two tables of one query have the same name or alias.
    DUPLICATE_ALIAS = b"42712";
    /// A function with this name and these argument types exists already.
    DUPLICATE_FUNCTION = b"42723";
    /// Several functions or operators fit the arguments equally well. Add a cast.
    AMBIGUOUS_FUNCTION = b"42725";
    /// A column is neither in `GROUP BY` nor in an aggregate, or an aggregate stands where none may.
    GROUPING_ERROR = b"42803";
    /// An expression does not have the type that its place needs.
    DATATYPE_MISMATCH = b"42804";
    /// The object is of another kind than the statement needs, such as a view in place of a table.
    WRONG_OBJECT_TYPE = b"42809";
    /// A foreign key does not refer to a unique key with the same number of columns.
    INVALID_FOREIGN_KEY = b"42830";
    /// There is no cast between these types.
    CANNOT_COERCE = b"42846";
    /// No function or operator has this name and these argument types.
    UNDEFINED_FUNCTION = b"42883";
    /// A value was given for a column that is `GENERATED ALWAYS`.
    GENERATED_ALWAYS = b"428C9";
    /// The name is reserved for the system.
    RESERVED_NAME = b"42939";
    /// No table, view or sequence has this name in the schemas of `search_path`.
    UNDEFINED_TABLE = b"42P01";
    /// The statement uses a parameter that was not given.
    UNDEFINED_PARAMETER = b"42P02";
    /// A cursor of this name is open already.
    DUPLICATE_CURSOR = b"42P03";
    /// A database of this name exists already.
    DUPLICATE_DATABASE = b"42P04";
    /// A prepared statement of this name exists already.
    DUPLICATE_PREPARED_STATEMENT = b"42P05";
    /// A schema of this name exists already.
    DUPLICATE_SCHEMA = b"42P06";
    /// A table, view, index or sequence of this name exists already.
    DUPLICATE_TABLE = b"42P07";
    /// A parameter is used with two different types.
    AMBIGUOUS_PARAMETER = b"42P08";
    /// A table's name could mean several tables of the query.
    AMBIGUOUS_ALIAS = b"42P09";
    /// A column cannot be used here, or `ON CONFLICT` matches no unique index.
    INVALID_COLUMN_REFERENCE = b"42P10";
    /// A cursor cannot be opened for this statement.
    INVALID_CURSOR_DEFINITION = b"42P11";
    /// A function's definition is not valid.
    INVALID_FUNCTION_DEFINITION = b"42P13";
    /// A definition inside `CREATE SCHEMA` names another schema.
    INVALID_SCHEMA_DEFINITION = b"42P15";
    /// A table's definition is not valid.
    INVALID_TABLE_DEFINITION = b"42P16";
    /// An object's definition is not valid.
    INVALID_OBJECT_DEFINITION = b"42P17";
    /// The type of a parameter cannot be inferred. Add a cast.
    INDETERMINATE_DATATYPE = b"42P18";
    /// A recursive query does not have the form that `WITH RECURSIVE` needs.
    INVALID_RECURSION = b"42P19";
    /// A window's definition is not valid, or a window function stands where none may.
    WINDOWING_ERROR = b"42P20";
    /// Two collations conflict.
    COLLATION_MISMATCH = b"42P21";
    /// The collation of a comparison cannot be inferred. Add `COLLATE`.
    INDETERMINATE_COLLATION = b"42P22";
    /// A row written through a view would not be visible in it.
    WITH_CHECK_OPTION_VIOLATION = b"44000";
    /// A resource of the machine is used up.
    INSUFFICIENT_RESOURCES = b"53000";
    /// The disk is full. Nothing was changed, and writes work again once there is room.
    DISK_FULL = b"53100";
    /// The statement needs more memory than it may take.
    OUT_OF_MEMORY = b"53200";
    /// The server, the database or the role has as many connections as it may.
    TOO_MANY_CONNECTIONS = b"53300";
    /// A configured limit was reached: a quota, a rate, the admission queue or `temp_file_limit`.
    CONFIGURATION_LIMIT_EXCEEDED = b"53400";
    /// A value, a key or a definition is larger than Orrery allows.
    PROGRAM_LIMIT_EXCEEDED = b"54000";
    /// The statement is nested too deeply, or is too large.
    STATEMENT_TOO_COMPLEX = b"54001";
    /// A table, an index or a result has too many columns.
    TOO_MANY_COLUMNS = b"54011";
    /// A function has too many arguments.
    TOO_MANY_ARGUMENTS = b"54023";
    /// An object is not in the state that the statement needs. The message says what is missing.
    OBJECT_NOT_IN_PREREQUISITE_STATE = b"55000";
    /// Another session or process is using the object or the file.
    OBJECT_IN_USE = b"55006";
    /// This setting cannot be changed, or not by a session.
    CANT_CHANGE_RUNTIME_PARAM = b"55P02";
    /// A lock was not free within `lock_timeout`, or at once with `NOWAIT`.
    LOCK_NOT_AVAILABLE = b"55P03";
    /// The statement was cancelled, by a client or by `statement_timeout`.
    QUERY_CANCELED = b"57014";
    /// The session was ended by a shutdown or by `pg_terminate_backend`.
    ADMIN_SHUTDOWN = b"57P01";
    /// The server cannot serve now, for example because its cluster has no leader. Try again, or try another node.
    CANNOT_CONNECT_NOW = b"57P03";
    /// The client was idle for longer than `idle_session_timeout`.
    IDLE_SESSION_TIMEOUT = b"57P05";
    /// The operating system or an outside service refused a request.
    SYSTEM_ERROR = b"58000";
    /// A read or a write of a file failed.
    IO_ERROR = b"58030";
    /// A file does not exist.
    UNDEFINED_FILE = b"58P01";
    /// The row versions that this snapshot needs are no longer kept.
    SNAPSHOT_TOO_OLD = b"72000";
    /// The server's configuration is not valid.
    CONFIG_FILE_ERROR = b"F0000";
    /// A program used a handle that is closed, or called functions in the wrong order.
    FUNCTION_SEQUENCE_ERROR = b"HY010";
    /// A routine ran `RAISE EXCEPTION`.
    RAISE_EXCEPTION = b"P0001";
    /// A query with `INTO STRICT` gave no row.
    NO_DATA_FOUND = b"P0002";
    /// A query with `INTO STRICT` gave several rows.
    TOO_MANY_ROWS = b"P0003";
    /// An `ASSERT` failed.
    ASSERT_FAILURE = b"P0004";
    /// Orrery has found a defect of its own. Please report it with the statement.
    INTERNAL_ERROR = b"XX000";
    /// A file is damaged. Run `orrery check`, and restore a backup.
    DATA_CORRUPTED = b"XX001";
    /// An index does not agree with its table. Run `orrery check`, and rebuild the index.
    INDEX_CORRUPTED = b"XX002";
}
