#include <iostream>
#include <orrery.hpp>

int main()
{
    orrery::Connection db = orrery::Database(":memory:").connect();
    db.run("create table items (id integer primary key, name text not null, price numeric)");

    orrery::Transaction transaction = db.transaction();
    orrery::Statement insert = db.prepare("insert into items values (?, ?, ?)");
    insert.execute(1, "kettle", 24.5);
    insert.execute(2, "spoon", std::nullopt);
    transaction.commit();

    for (auto [name, price] : db.query<std::string, std::optional<double>>("select name, price from items order by id")) {
        std::cout << name << ' ' << price.value_or(0) << '\n';
    }
    std::cout << db.query<int>("select count(*) from items where price > ?", 10).one() << '\n';
    try {
        insert.execute(1, "pot", 9);
    } catch (const orrery::Error &error) {
        std::cout << error.sqlstate << '\n';
    }
}
