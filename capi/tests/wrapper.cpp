// orrery.hpp: types, lifetimes and misuse.

#undef NDEBUG
#include <cassert>
#include <map>
#include <orrery.hpp>

using namespace std::string_literals;

template <class F> static std::string state_of(F work)
{
    try {
        work();
    } catch (const orrery::Error &error) {
        return error.sqlstate;
    }
    return "no error";
}

#define THROWS(state, ...) assert(state_of([&] { (void)(__VA_ARGS__); }) == state)

template <class T> static void round_trip(orrery::Connection &db, const std::string &type, const T &value)
{
    assert(db.query<T>("select ?::" + type, value).one() == value);
    assert(!db.query<std::optional<T>>("select ?::" + type, std::optional<T>()).one());
    THROWS("22004", db.query<T>("select ?::" + type, nullptr).one());
}

static void types(orrery::Connection db)
{
    round_trip(db, "boolean", true);
    round_trip(db, "bigint", INT64_MIN);
    round_trip(db, "float8", 0.1);
    round_trip(db, "text", "it's ünï"s);
    round_trip(db, "text", ""s);
    round_trip(db, "date", "2024-02-29"s);
    round_trip(db, "bytea", orrery::Bytes{0, 255});
    round_trip(db, "bytea", orrery::Bytes{});
    round_trip(db, "real[]", std::vector<float>{1.5f, -2});
    assert(db.query<std::string>("select ?::numeric", UINT64_MAX).one() == "18446744073709551615");
    THROWS("22003", db.execute("select ?::bigint", UINT64_MAX));
    THROWS("22003", db.query<short>("select 40000").one());
    THROWS("22003", db.query<std::uint64_t>("select -1").one());
    THROWS("22003", db.query<float>("select 1e300::float8").one());
    THROWS("22021", db.execute("select ?", "a\0b"s));
    THROWS("42804", db.query<int>("select 'a'").one());
    THROWS("42804", db.query<int>("select 1, 2").one());
    THROWS("07001", db.execute("select ?, ?", 1));
}

static void results(orrery::Connection db)
{
    auto series = db.prepare("select n from generate_series(1, ?) n");
    assert(series.query<int>(5000).all().back() == 5000 && series.execute(3) == 3);
    THROWS("P0002", series.query<int>(0).one());
    THROWS("P0003", series.query<int>(2).one());
    THROWS("22012", db.query<int>("select 1 / (9000 - n) from generate_series(1, 9000) n").all());
    auto rows = series.query(3);
    orrery::Row first = *rows.begin();
    assert(first.get<int>("n") == 1 && first.get<int>(0) == 1);
    THROWS("42703", first.get<std::optional<int>>(1));
    ++rows.begin();
    THROWS("HY010", first.get<int>(0));
    auto again = series.query<int>(2);
    THROWS("HY010", *rows.begin());
    assert(again.all() == (std::vector{1, 2}));
}

static void transactions(orrery::Connection db)
{
    db.run("create table t (id int primary key, name text)");
    const auto count = [&] { return db.query<int>("select count(*) from t").one(); };
    {
        auto dropped = db.transaction();
        db.execute("insert into t values (1)");
        THROWS("25001", db.transaction());
        assert(count() == 1);
    }
    auto failed = db.transaction();
    THROWS("42601", db.run("selec"));
    THROWS("25P02", failed.commit());
    THROWS("23505", db.execute_many("insert into t values (?)", std::vector<std::tuple<int>>{{1}, {1}}));
    assert(count() == 0);
    assert(db.execute_many("insert into t values (?, ?)", std::map<int, std::string>{{1, "a"}, {2, "b"}}) == 2);
    assert(*db.query<int>("insert into t values (3), (4) returning id").begin() == 3 && count() == 4);
}

int main()
{
    // The result outlives the objects that made it.
    auto rows = orrery::Database().connect().query<int, std::string>("select 1, 'a'");
    assert(rows.one() == std::tuple(1, "a"s));
    orrery::Database database;
    for (auto test : {types, results, transactions}) {
        test(database.connect());
    }
    database.close();
    THROWS("HY010", database.connect());
}
