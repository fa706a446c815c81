// All of orrery.hpp at commit ec3c1699. It is never edited: if it fails, so do users' programs.

#undef NDEBUG
#include <cassert>
#include <future>
#include <map>
#include <orrery.hpp>

using namespace std::literals;

template <class Work> static orrery::Error error_of(Work work)
{
    try {
        work();
    } catch (const orrery::Error &error) {
        return error;
    }
    throw std::logic_error("it did not fail");
}

template <class T> static void round_trip(orrery::Connection &con, const std::string &type, const T &value)
{
    assert(con.query<T>("select ?::" + type, value).one() == value);
}

static void types(orrery::Connection con)
{
    round_trip(con, "boolean", true);
    round_trip(con, "bigint", INT64_MIN);
    round_trip(con, "int", 7u);
    round_trip(con, "real", 1.5f);
    round_trip(con, "float8", 0.1);
    round_trip(con, "text", "é"s);
    round_trip(con, "bytea", orrery::Bytes{0, 255});
    round_trip(con, "real[]", std::vector<float>{1.5f, -2});
    round_trip(con, "int", std::optional<int>(1));
    round_trip(con, "int", std::optional<int>());
    assert(con.query<std::string>("select concat(?, ?, ?, ?, ?)", "a", "b"sv, "c"s.c_str(), nullptr, std::nullopt).one() == "abc");
}

static void statements_and_rows(orrery::Connection con)
{
    orrery::Statement series = con.prepare("select n from generate_series(1, ?) n");
    assert(series.execute(3) == 3 && series.query<int>(2).all() == (std::vector{1, 2}));
    series.bind(0);
    assert(orrery_step(series.handle()) == ORRERY_DONE);

    orrery::Rows<int> numbers = series.query<int>(2);
    orrery::Rows<int>::iterator place = numbers.begin();
    place++;
    const orrery::Rows<int>::value_type second = *place;
    assert(second == 2 && place != numbers.end() && ++place == numbers.end());

    orrery::Rows<> rows = con.query("select 1 as id, 'lamp' as name");
    const orrery::Row row = *rows.begin();
    assert(row.size() == 2 && orrery_column_count(row.handle()) == 2 && row.name(1) == "name");
    assert(row.get<int>(0) == 1 && row.get<std::string>("name") == "lamp");
    assert((row.as<int, std::string>() == std::tuple(1, "lamp"s)));
}

static void transactions(orrery::Connection con)
{
    con.run("create table t (id int primary key, name text)");
    orrery::Transaction committed = con.transaction();
    assert(con.execute_many("insert into t values (?, ?)", std::map<int, std::string>{{1, "a"}, {2, "b"}}) == 2);
    committed.commit();
    orrery::Transaction undone = con.transaction();
    assert(con.execute("delete from t where id = ?", 1) == 1);
    undone.rollback();
    {
        const orrery::Transaction dropped = con.transaction();
        con.run("delete from t");
    }
    assert((con.query<int, std::string>("select count(*), max(name) from t").one() == std::tuple(2, "b"s)));
}

static void errors(orrery::Connection con)
{
    const orrery::Error raised = error_of([&] { con.run("do $$ begin raise 'no' using detail = 'd', hint = 'h'; end $$"); });
    const std::runtime_error &base = raised;
    assert(base.what() == "no"s && raised.sqlstate == "P0001" && raised.detail == "d" && raised.hint == "h");
    assert(!raised.is_retryable() && orrery::Error("40001", "conflict").is_retryable());
    assert(error_of([&] { con.run("select nothing"); }).position == 8);

    // An interrupt before the statement starts has no effect, so it is repeated.
    auto sleeper = std::async(std::launch::async, [&] { con.run("select pg_sleep(60)"); });
    while (sleeper.wait_for(10ms) == std::future_status::timeout) {
        con.interrupt();
    }
    assert(error_of([&] { sleeper.get(); }).sqlstate == "57014");
}

static void objects_from_c_handles()
{
    const orrery::Database owner;
    const orrery::Connection con(std::shared_ptr<orrery_database>(owner.handle(), [](orrery_database *) {}));
    const std::shared_ptr<orrery_connection> borrowed(con.handle(), [](orrery_connection *) {});
    const orrery::Transaction transaction(borrowed);
    assert(orrery_in_transaction(con.handle()) && orrery::Statement(borrowed, "select 1").execute() == 1);
}

int main()
{
    orrery::Database db(":memory:", "now=1700000000000000");
    assert(db.connect().query<int>("select extract(year from now())::int").one() == 2023);
    for (auto test : {types, statements_and_rows, transactions, errors}) {
        test(db.connect());
    }
    db.close();
    assert(error_of([&] { db.connect(); }).sqlstate == "HY010");
    objects_from_c_handles();
}
