// Orrery for C++17 and later, over the C interface. Objects release their handles and keep alive what they depend on, parameters and
// columns have C++ types, and errors are exceptions. `handle()` leads to the rest of orrery.h.

#ifndef ORRERY_HPP
#define ORRERY_HPP

#include "orrery.h"

#include <cmath>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace orrery {

/// A `bytea`.
using Bytes = std::vector<std::uint8_t>;

class Error : public std::runtime_error {
public:
    Error(std::string state, const std::string &message) : std::runtime_error(message), sqlstate(std::move(state)) {}

    /// Whether the transaction lost a conflict, and may succeed if it is run again.
    bool is_retryable() const { return sqlstate == "40001" || sqlstate == "40P01"; }

    std::string sqlstate;
    std::string detail;
    std::string hint;
    /// In the statement, in characters from 1; 0 if it is not known.
    std::uint32_t position = 0;
};

namespace internal {

template <class T> inline constexpr bool is_optional = false;
template <class T> inline constexpr bool is_optional<std::optional<T>> = true;
template <class T> inline constexpr bool is_integer = std::is_integral_v<T> && !std::is_same_v<T, char> && sizeof(T) <= 8;

inline std::string or_empty(const char *text) { return text ? text : ""; }

inline orrery_status check(orrery_status status)
{
    if (status != ORRERY_ERROR && status != ORRERY_MISUSE) {
        return status;
    }
    Error error(or_empty(orrery_error_sqlstate()), or_empty(orrery_error_message()));
    error.detail = or_empty(orrery_error_detail());
    error.hint = or_empty(orrery_error_hint());
    error.position = orrery_error_position();
    throw error;
}

/// The C interface would silently cut a text at its first NUL.
inline std::string terminated(std::string_view text)
{
    if (text.find('\0') != std::string_view::npos) {
        throw Error("22021", "a text cannot contain a NUL character");
    }
    return std::string(text);
}

template <class T> orrery_status bind(orrery_statement *statement, std::size_t index, const T &value)
{
    if constexpr (std::is_null_pointer_v<T> || std::is_same_v<T, std::nullopt_t>) {
        return orrery_bind_null(statement, index);
    } else if constexpr (is_optional<T>) {
        return value ? internal::bind(statement, index, *value) : orrery_bind_null(statement, index);
    } else if constexpr (std::is_same_v<T, bool>) {
        return orrery_bind_bool(statement, index, value);
    } else if constexpr (is_integer<T>) {
        const auto narrowed = static_cast<std::int64_t>(value);
        // As a text, a number beyond bigint fits a numeric, and is refused by an integer.
        return std::is_unsigned_v<T> && narrowed < 0 ? orrery_bind_text(statement, index, std::to_string(value).c_str())
                                                     : orrery_bind_int64(statement, index, narrowed);
    } else if constexpr (std::is_floating_point_v<T>) {
        return orrery_bind_double(statement, index, static_cast<double>(value));
    } else if constexpr (std::is_same_v<T, Bytes>) {
        const std::uint8_t none = 0;
        return orrery_bind_bytes(statement, index, value.empty() ? &none : value.data(), value.size());
    } else if constexpr (std::is_same_v<T, std::vector<float>>) {
        const float none = 0;
        return orrery_bind_floats(statement, index, value.empty() ? &none : value.data(), value.size());
    } else if constexpr (std::is_pointer_v<T>) {
        return value ? orrery_bind_text(statement, index, value) : orrery_bind_null(statement, index);
    } else {
        static_assert(std::is_convertible_v<const T &, std::string_view>, "no SQL type for this parameter: see docs/clients/cpp.md");
        return orrery_bind_text(statement, index, terminated(value).c_str());
    }
}

/// Of a column that is not NULL.
template <class T> T read(const orrery_statement *row, std::size_t column)
{
    T value{};
    if constexpr (std::is_same_v<T, bool>) {
        check(orrery_column_bool(row, column, &value));
    } else if constexpr (is_integer<T>) {
        std::int64_t wide = 0;
        check(orrery_column_int64(row, column, &wide));
        value = static_cast<T>(wide);
        if (static_cast<std::int64_t>(value) != wide || (std::is_unsigned_v<T> && wide < 0)) {
            throw Error("22003", std::to_string(wide) + " is out of range for its C++ type");
        }
    } else if constexpr (std::is_floating_point_v<T>) {
        double wide = 0;
        check(orrery_column_double(row, column, &wide));
        value = static_cast<T>(wide);
        if (std::isinf(value) && !std::isinf(wide)) {
            throw Error("22003", "the number is out of range for a float");
        }
    } else if constexpr (std::is_same_v<T, Bytes>) {
        const std::uint8_t *bytes = nullptr;
        std::uintptr_t length = 0;
        check(orrery_column_bytes(row, column, &bytes, &length));
        value.assign(bytes, bytes + length);
    } else if constexpr (std::is_same_v<T, std::vector<float>>) {
        float none = 0;
        std::uintptr_t count = 0;
        check(orrery_column_floats(row, column, &none, 0, &count));
        value.resize(count);
        check(orrery_column_floats(row, column, count ? value.data() : &none, count, &count));
    } else {
        static_assert(std::is_same_v<T, std::string>, "a column cannot be read as this type: see docs/clients/cpp.md");
        value = or_empty(orrery_column_text(row, column));
    }
    return value;
}

struct Prepared {
    std::shared_ptr<orrery_connection> connection;
    std::unique_ptr<orrery_statement, decltype(&orrery_finalize)> handle;
    /// By these, a result or a row knows that the statement has moved on.
    std::uint64_t run_count = 0, step_count = 0;
};

} // namespace internal

/// The current row of a result. Reading it after the result has moved on throws.
class Row {
public:
    explicit Row(std::shared_ptr<internal::Prepared> of) : of_(std::move(of)), step_(of_->step_count) {}

    std::size_t size() const { return orrery_column_count(handle()); }
    std::string name(std::size_t column) const { return orrery_column_name(handle(), checked(column)); }

    /// Columns count from 0. Only a `std::optional` takes NULL.
    template <class T> T get(std::size_t column) const
    {
        const bool is_null = orrery_column_is_null(handle(), checked(column));
        if constexpr (internal::is_optional<T>) {
            return is_null ? T() : T(internal::read<typename T::value_type>(handle(), column));
        } else {
            return is_null ? throw Error("22004", "column \"" + name(column) + "\" is NULL") : internal::read<T>(handle(), column);
        }
    }

    template <class T> T get(std::string_view wanted) const
    {
        for (std::size_t column = 0; column < size(); column++) {
            if (name(column) == wanted) {
                return get<T>(column);
            }
        }
        throw Error("42703", "the result has no column \"" + std::string(wanted) + "\"");
    }

    /// With no type the row itself, with one its only column, with more a tuple of all columns.
    template <class... T> auto as() const
    {
        if constexpr (sizeof...(T) == 0) {
            return *this;
        } else {
            if (size() != sizeof...(T)) {
                throw Error("42804", "the result has " + std::to_string(size()) + " columns, not " + std::to_string(sizeof...(T)));
            }
            if constexpr (sizeof...(T) == 1) {
                return get<T...>(0);
            } else {
                return as_tuple<T...>(std::index_sequence_for<T...>());
            }
        }
    }

    const orrery_statement *handle() const
    {
        return of_ && of_->step_count == step_ ? of_->handle.get() : throw Error("HY010", "the result has moved past this row");
    }

private:
    template <class... T, std::size_t... Column> std::tuple<T...> as_tuple(std::index_sequence<Column...>) const { return {get<T>(Column)...}; }

    std::size_t checked(std::size_t column) const
    {
        return column < size() ? column : throw Error("42703", "the result has no column " + std::to_string(column));
    }

    std::shared_ptr<internal::Prepared> of_;
    std::uint64_t step_;
};

/// A result: a range that can be read once, whose items are those of `Row::as<T...>`.
template <class... T> class Rows {
public:
    using value_type = decltype(std::declval<Row>().as<T...>());

    struct iterator {
        using iterator_category = std::input_iterator_tag;
        using value_type = typename Rows::value_type;
        using difference_type = std::ptrdiff_t;
        using pointer = void;
        using reference = value_type;

        value_type operator*() const { return Row(rows->current()).template as<T...>(); }
        iterator &operator++() { return *this = rows->advance(); }
        void operator++(int) { ++*this; }
        bool operator==(const iterator &other) const { return rows == other.rows; }
        bool operator!=(const iterator &other) const { return rows != other.rows; }

        Rows *rows = nullptr;
    };

    /// Runs the statement up to its first row.
    explicit Rows(std::shared_ptr<internal::Prepared> of) : of_(std::move(of)), run_(of_->run_count) { advance(); }
    Rows(Rows &&) noexcept = default;

    ~Rows()
    {
        if (of_ && of_->run_count == run_) {
            of_->step_count++;
            orrery_reset(of_->handle.get());
        }
    }

    iterator begin() { return {has_row_ ? this : nullptr}; }
    iterator end() { return {}; }
    std::vector<value_type> all()
    {
        static_assert(sizeof...(T) > 0, "name the types of the columns");
        return std::vector<value_type>(begin(), end());
    }

    /// Its only row. Throws P0002 if there is none, and P0003 if there are more.
    value_type one()
    {
        static_assert(sizeof...(T) > 0, "name the types of the columns");
        value_type only = has_row_ ? *begin() : throw Error("P0002", "the query returned no rows");
        return advance() == end() ? only : throw Error("P0003", "the query returned more than one row");
    }

private:
    const std::shared_ptr<internal::Prepared> &current() const
    {
        return of_ && of_->run_count == run_ ? of_ : throw Error("HY010", "the statement of this result has been run again");
    }

    iterator advance()
    {
        current()->step_count++;
        has_row_ = false;
        has_row_ = internal::check(orrery_step(of_->handle.get())) == ORRERY_ROW;
        return begin();
    }

    std::shared_ptr<internal::Prepared> of_;
    std::uint64_t run_;
    bool has_row_ = false;
};

/// A prepared statement, for one thread at a time. Running it ends its last result.
class Statement {
public:
    Statement(std::shared_ptr<orrery_connection> connection, std::string_view sql)
        : own_(new internal::Prepared{std::move(connection), {nullptr, orrery_finalize}})
    {
        orrery_statement *prepared = nullptr;
        internal::check(orrery_prepare(own_->connection.get(), internal::terminated(sql).c_str(), &prepared));
        own_->handle.reset(prepared);
    }

    /// Returns how many rows it changed or returned; -1 for a statement that counts none.
    template <class... P> std::int64_t execute(const P &...parameters)
    {
        bind(parameters...);
        while (internal::check(orrery_step(handle())) == ORRERY_ROW) {
        }
        return orrery_row_count(handle());
    }

    template <class... T, class... P> [[nodiscard]] Rows<T...> query(const P &...parameters)
    {
        bind(parameters...);
        return Rows<T...>(own_);
    }

    /// Sets all parameters, for a call of the C interface.
    template <class... P> void bind(const P &...parameters)
    {
        internal::check(orrery_reset(handle()));
        own_->run_count++;
        own_->step_count++;
        if (const auto count = orrery_param_count(handle()); count != sizeof...(P)) {
            throw Error("07001", "the statement has " + std::to_string(count) + " parameters, not " + std::to_string(sizeof...(P)));
        }
        [[maybe_unused]] std::size_t index = 0;
        (internal::check(internal::bind(handle(), ++index, parameters)), ...);
    }

    orrery_statement *handle() const { return own_ ? own_->handle.get() : nullptr; }

private:
    std::shared_ptr<internal::Prepared> own_;
};

/// Rolls back when it is destroyed, unless it was committed.
class [[nodiscard]] Transaction {
public:
    /// Throws 25001 inside another transaction, which its end would end too.
    explicit Transaction(std::shared_ptr<orrery_connection> connection) : connection_(std::move(connection))
    {
        if (orrery_in_transaction(connection_.get())) {
            throw Error("25001", "there is already a transaction in progress");
        }
        internal::check(orrery_begin(connection_.get()));
    }

    Transaction(Transaction &&) noexcept = default;

    ~Transaction()
    {
        if (connection_) {
            orrery_rollback(connection_.get());
        }
    }

    void commit() { internal::check(orrery_commit(std::exchange(connection_, nullptr).get())); }
    void rollback() { internal::check(orrery_rollback(std::exchange(connection_, nullptr).get())); }

private:
    std::shared_ptr<orrery_connection> connection_;
};

/// A session. Copies share it.
class Connection {
public:
    explicit Connection(const std::shared_ptr<orrery_database> &database)
    {
        orrery_connection *connected = nullptr;
        internal::check(orrery_connect(database.get(), &connected));
        handle_.reset(connected, [database](orrery_connection *it) { orrery_disconnect(it); });
    }

    /// Runs any number of statements without parameters.
    void run(std::string_view script) { internal::check(orrery_run(handle(), internal::terminated(script).c_str())); }
    Statement prepare(std::string_view sql) { return Statement(handle_, sql); }
    Transaction transaction() { return Transaction(handle_); }

    template <class... P> std::int64_t execute(std::string_view sql, const P &...parameters) { return prepare(sql).execute(parameters...); }

    template <class... T, class... P> [[nodiscard]] Rows<T...> query(std::string_view sql, const P &...parameters)
    {
        return prepare(sql).query<T...>(parameters...);
    }

    /// Runs a statement for each tuple or pair of a range, in one transaction. Returns how many rows it changed.
    template <class Range> std::uint64_t execute_many(std::string_view sql, Range &&rows)
    {
        Statement statement = prepare(sql);
        for (const auto &row : rows) {
            std::apply([&](const auto &...parameters) { statement.bind(parameters...); }, row);
            internal::check(orrery_add_batch(statement.handle()));
        }
        std::uint64_t count = 0;
        internal::check(orrery_run_batch(statement.handle(), &count));
        return count;
    }

    /// From any thread: the running statement throws 57014.
    void interrupt() const { internal::check(orrery_interrupt(handle())); }
    orrery_connection *handle() const { return handle_.get(); }

private:
    std::shared_ptr<orrery_connection> handle_;
};

/// A database, for any number of threads. It is closed when its last copy and its last connection are gone.
class Database {
public:
    /// See `orrery_open`.
    explicit Database(std::string_view path = ":memory:", std::string_view options = {})
    {
        orrery_database *opened = nullptr;
        internal::check(orrery_open(internal::terminated(path).c_str(), internal::terminated(options).c_str(), &opened));
        handle_.reset(opened, orrery_close);
    }

    Connection connect() const { return Connection(handle_); }
    /// Closes it now, and throws what a destructor could not.
    void close() { internal::check(orrery_close(handle())); }
    orrery_database *handle() const { return handle_.get(); }

private:
    std::shared_ptr<orrery_database> handle_;
};

} // namespace orrery

#endif
