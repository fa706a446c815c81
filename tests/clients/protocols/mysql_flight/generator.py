"""Seeded statements in MySQL's dialect, for comparing two servers. What a statement gives never depends on a plan or on the time."""

import random

# MariaDB's name for MySQL's default collation.
MARIADB_COLLATION = "utf8mb4_uca1400_nopad_ai_ci"

SCHEMA = [
    """CREATE TABLE t (id int PRIMARY KEY, i int, u int unsigned, b tinyint, d decimal(9,2), f double, `user` varchar(40), s varchar(40),
       x varchar(40) COLLATE utf8mb4_bin, day date, at datetime, e enum('low','mid','high'), KEY (i), KEY (s))""",
    "CREATE TABLE o (id int PRIMARY KEY, t_id int, n int NOT NULL DEFAULT 1, code varchar(20), UNIQUE KEY (code))",
]
INTEGERS = ["0", "1", "2", "3", "5", "7", "10", "90", "100", "-1", "-4", "255", "2147483647"]
DECIMALS = ["0.5", "1.5", "2.50", "-2.5", "10.25", "0.00", "99.99", "-0.75"]
DOUBLES = ["0.5e0", "2.5e0", "-1.25e0", "1e3", "0e0"]
WORDS = [
    "'ann'",
    "'Ann'",
    "'BOB'",
    "'bob'",
    "'Änne'",
    "'ann '",
    "''",
    "'a,b,c'",
    "'12'",
    "'3 apples'",
    "'1.5'",
    "'it''s'",
    '"Zoë"',
    "'a_c'",
]
# No two of them are equal under the collation, so it is defined which one a group or a maximum shows.
DISTINCT_WORDS = ["'ann'", "'Bob'", "'carl'", "'Dora'", "'émil'", "'12'", "''"]
DAYS = ["'2024-01-31'", "'2024-02-29'", "'2023-12-31'", "'2000-06-15'", "'2024-03-31'"]
MOMENTS = ["'2024-01-31 23:59:59'", "'2024-02-29 00:00:00'", "'2023-12-31 12:30:00'", "'1999-07-04 08:05:09'"]
UNITS = ["DAY", "WEEK", "MONTH", "QUARTER", "YEAR", "HOUR", "MINUTE", "SECOND"]

# Each kind has its leaves and its forms. In a form, <kind> stands for an expression of that kind.
GRAMMAR = {
    "int": (
        [*INTEGERS, "id", "i", "i", "b", "b"],
        """<int> + <int>; <int> - <int>; <small> * <int>; (<int> + <int>); <exact> DIV <exact>; <int> % <int>; <int> MOD <int>;
        MOD(<int>, <int>); - <int>; ABS(<int>); SIGN(<number>); (<bits>); (<truth>); LENGTH(<text>); CHAR_LENGTH(<text>); ASCII(<text>);
        LOCATE(<text>, <text>); INSTR(<text>, <text>); STRCMP(<text>, <text>); FIND_IN_SET('b', <text>); FIELD(<text>, 'bob', 'ann');
        FLOOR(<decimal>); CEIL(<decimal>); CAST(<any> AS SIGNED); ROUND(<int>, -1); IFNULL(<int>, <int>); COALESCE(NULL, <int>, <int>);
        NULLIF(<int>, <int>); IF(<truth>, <int>, <int>); GREATEST(<int>, <int>); LEAST(<int>, <int>, <int>);
        CASE <text> WHEN <text> THEN <int> ELSE <int> END; YEAR(<date>); MONTH(<date>); DAY(<date>); HOUR(at); MINUTE(at); SECOND(at);
        QUARTER(<date>); DAYOFWEEK(<date>); WEEKDAY(<date>); DAYOFYEAR(<date>); WEEKOFYEAR(<date>); TO_DAYS(<date>);
        DATEDIFF(<date>, <date>); TIMESTAMPDIFF(<unit>, <date>, <date>); EXTRACT(YEAR FROM <date>);
        (SELECT COUNT(*) FROM o WHERE t_id = t.id); (SELECT MAX(n) FROM o WHERE t_id <= t.id)""",
    ),
    "small": (["0", "1", "2", "3", "-2", "-4", "5", "b"], ""),
    "bits": (
        ["u", "u", "5", "12", "255"],
        "<bits> & <bits>; <bits> | <bits>; <bits> ^ <bits>; <bits> << 2; <bits> >> 1; <bits> & ~ <bits>; <bits> + 1; 2 * <bits>; (<bits>)",
    ),
    "decimal": (
        [*DECIMALS, "d", "d", "d"],
        """<decimal> + <exact>; <exact> - <decimal>; <decimal> * <small>; (<decimal>) * <decimal>; (<exact> / <exact>); d * (<int> / 100);
        - <decimal>; ROUND(<decimal>); ROUND(<decimal>, 1); TRUNCATE(<decimal>, 1); ABS(<decimal>); CAST(<exact> AS DECIMAL(20,3));
        (d % <exact>); IFNULL(d, <decimal>); CASE WHEN <truth> THEN <decimal> WHEN <truth> THEN <int> END; GREATEST(<decimal>, <exact>)""",
    ),
    "double": (
        [*DOUBLES, "f", "f"],
        # Without CONCAT, MariaDB prints CAST(2.5e0 AS CHAR) + 1 without its fraction.
        """<double> + <int>; <double> * <small>; (<double> / <int>); (CONCAT(<text>) + 1); ROUND(<double>); FLOOR(<double>);
        POW(<small>, 2); SQRT(<int>); LN(<int>)""",
    ),
    "text": (
        [*WORDS, "user", "user", "`user`", "s", "s", "s"],
        """CONCAT(<text>, <text>); CONCAT(<text>, <shown>); CONCAT_WS('-', <text>, <shown>, NULL); UPPER(<text>); LOWER(<text>);
        TRIM(<text>); TRIM(LEADING 'a' FROM <text>); RTRIM(<text>); REVERSE(<text>); LEFT(<text>, <small>); RIGHT(<text>, <small>);
        SUBSTRING(<text>, <small>); SUBSTR(<text>, <small>, <small>); SUBSTRING(<text> FROM 2 FOR <small>); REPLACE(<text>, 'n', <text>);
        REPEAT(<text>, <small>); LPAD(<text>, <small>, '*'); RPAD(<text>, 6, 'xy'); SUBSTRING_INDEX(<text>, ',', <small>);
        CAST(<shown> AS CHAR); HEX(<text>); MD5(<text>); IFNULL(<text>, <shown>); NULLIF(<text>, <text>); IF(<truth>, <text>, <text>);
        COALESCE(<text>, e); MONTHNAME(<date>); DAYNAME(<date>); DATE_FORMAT(<date>, '%Y-%m-%d %H:%i:%s');
        DATE_FORMAT(<date>, '%W, %e %b %y at %l%p, %D %j %%')""",
    ),
    "shown": (["i", "d", "u", "day", "at", "e", "12345", "1.50", "f", "i / 4", "i > 1"], ""),
    "date": (
        ["day", "day", "at", "at", *(f"DATE {day}" for day in DAYS), *(f"TIMESTAMP {moment}" for moment in MOMENTS)],
        """DATE(<date>); LAST_DAY(<date>); DATE_ADD(<date>, INTERVAL <small> <unit>); DATE_SUB(<date>, INTERVAL <small> <unit>);
        (<date> + INTERVAL <small> <unit>); (<date> - INTERVAL 1 <unit>); COALESCE(<date>, <date>); CAST(<date> AS DATETIME);
        GREATEST(<date>, <date>)""",
    ),
    "truth": (
        [
            "TRUE",
            "FALSE",
            "b",
            "i IS NULL",
            "s IS NOT NULL",
            "user <> 'ann'",
            "e = 'LOW'",
            "e > 'low'",
            "x = 'ann'",
            "x > 'Bob'",
            "x LIKE 'A%'",
        ],
        """<number> <compare> <number>; <text> <compare> <text>; <int> <compare> <text>; <date> <compare> <date>; day <compare> <written>;
        at <compare> <written>; <truth> AND <truth>; <truth> OR <truth>; <truth> && <truth>; <truth> || <truth>; <truth> XOR <truth>;
        (NOT <truth>); !(<truth>); ! b; (<truth>); (<truth>) IS TRUE; (<truth>) IS NOT FALSE; <exact> BETWEEN <exact> AND <exact>;
        <text> NOT BETWEEN 'a' AND 'B'; <int> IN (<int>, <int>, 3); <text> IN (<text>, 'ANN'); <int> NOT IN (1, NULL); i IN ('1', '2');
        <text> LIKE 'a%'; <text> NOT LIKE '%B'; <text> LIKE '_nn%'; s REGEXP '^[a-c]'; BINARY s = 'ann'; (i, b) <compare> (<int>, <small>);
        id IN (SELECT t_id FROM o WHERE n > <small>); EXISTS (SELECT 1 FROM o WHERE t_id = t.id); i > ALL (SELECT n FROM o);
        user IN (SELECT code FROM o); ISNULL(<any>)""",
    ),
    "written": ([*DAYS, *MOMENTS], ""),
    "compare": (["=", "=", "<>", "!=", "<", "<=", ">", ">=", "<=>"], ""),
    "unit": (UNITS, ""),
    "direction": (["", "ASC", "DESC"], ""),
    "group": (["b", "s", "e", "i % 3", "UPPER(s)", "YEAR(day)", "d > 1", "DATE_FORMAT(at, '%Y-%m')"], ""),
    "column": (["i", "d", "u", "b"], ""),
    "summary": (
        [],
        """COUNT(*); COUNT(<any>); COUNT(DISTINCT <text>); SUM(<column>); AVG(<column>); MIN(<exact>); MAX(s); MIN(e); MAX(<date>);
        SUM(<truth>); BIT_OR(u); GROUP_CONCAT(<text> ORDER BY id); GROUP_CONCAT(DISTINCT i ORDER BY i DESC SEPARATOR '|');
        SUM(d) / COUNT(*); ROUND(AVG(i), 1)""",
    ),
    "code": (["'a'", "'A'", "'b'", "'c'", "'ann'", "NULL"], ""),
    "key": (["1", "2", "3", "4", "5", "6", "7", "8"], ""),
    "query": (
        [],
        """SELECT <any>, <any> FROM t ORDER BY id; SELECT <any> FROM t ORDER BY id; SELECT <any> FROM t WHERE id = <key>;
        SELECT id FROM t WHERE <truth> ORDER BY id; SELECT id, <any> AS v FROM t WHERE <truth> ORDER BY 1 DESC LIMIT 1, 3;
        SELECT id FROM t ORDER BY <column> <direction>, id; SELECT id, <text> AS v FROM t ORDER BY v <direction>, id LIMIT 5;
        SELECT id, e FROM t ORDER BY e <direction>, id; SELECT <summary>, <summary> FROM t WHERE <truth>;
        SELECT <group> AS g, <summary> FROM t GROUP BY g ORDER BY g <direction>;
        SELECT b, COUNT(*) AS n FROM t GROUP BY b HAVING n > 1 ORDER BY b; SELECT COUNT(*) FROM (SELECT DISTINCT <text> AS v FROM t) AS q;
        SELECT COUNT(*) FROM (SELECT <text> AS v FROM t UNION SELECT code FROM o) q;
        SELECT i AS v FROM t UNION SELECT d FROM t UNION ALL SELECT NULL ORDER BY v <direction>;
        SELECT t.id, o.id, n / 3 FROM t LEFT JOIN o ON o.t_id = t.id AND o.code <compare> t.user ORDER BY 1, 2;
        SELECT * FROM t RIGHT JOIN o USING (id) ORDER BY id;
        WITH q AS (SELECT id, <text> AS v FROM t) SELECT id FROM q WHERE v = 'ANN' ORDER BY id;
        SELECT id, RANK() OVER (ORDER BY <column> <direction>), SUM(d) OVER (PARTITION BY user ORDER BY id),
            LAG(i) OVER (ORDER BY id) FROM t ORDER BY id""",
    ),
    "change": (
        [],
        """UPDATE t SET i = <exact> % 1000 WHERE <truth>; UPDATE t SET d = <exact> % 1000, f = d WHERE id = <key>;
        UPDATE t SET u = (<bits>) & 255; UPDATE t SET b = <small>, i = b + 1 WHERE <truth>;
        UPDATE t SET user = LEFT(<text>, 9) WHERE id > <key>; UPDATE t SET at = <date> WHERE id = <key>;
        UPDATE t SET day = <date> ORDER BY <column> <direction>, id LIMIT 2;
        UPDATE t JOIN o ON o.id = t.id SET t.i = o.n WHERE o.n > <small0>;
        INSERT IGNORE INTO o VALUES (<key>, <key>, <key>, <code>), (<key>, <key>, 2, <code>);
        REPLACE INTO o (id, t_id, n, code) VALUES (<key>, <key>, 9, <code>);
        INSERT INTO o (id, t_id, code) VALUES (<key>, <key>, <code>), (<key>, 1, <code>)
            ON DUPLICATE KEY UPDATE n = n + VALUES(t_id), t_id = n % 8;
        INSERT INTO o SET id = <key>, t_id = <key> ON DUPLICATE KEY UPDATE t_id = VALUES(t_id); DELETE FROM o WHERE code = <code> OR n > 20;
        DELETE FROM o ORDER BY code <direction>, id LIMIT 1;
        DELETE o FROM o LEFT JOIN t ON t.id = o.t_id AND t.b > 0 WHERE t.id IS NULL AND o.id = <key>""",
    ),
    "small0": (["0", "1", "3"], ""),
}
UNIONS = {"exact": ["int", "decimal"], "number": ["int", "decimal", "double"], "any": ["int", "decimal", "double", "text", "truth"]}


def expand(rng: random.Random, kind: str, depth: int) -> str:
    if kind in UNIONS:
        return expand(rng, rng.choice(UNIONS[kind]), depth)
    leaves, forms = GRAMMAR[kind]
    if leaves and (not forms or depth <= 0 or rng.random() < 0.25):
        return rng.choice(leaves)
    form = " ".join(rng.choice(forms.split(";")).split())
    head, *rest = form.split("<")
    for piece in rest:
        name, bracket, tail = piece.partition(">")
        head += expand(rng, name, depth - 1) + tail if bracket and name in GRAMMAR | UNIONS else "<" + piece
    return head


def fill(rng: random.Random) -> list[str]:
    """The statements that give both tables new rows."""

    def cell(choices: list[str]) -> str:
        return "NULL" if rng.random() < 0.15 else rng.choice(choices)

    columns = [INTEGERS[:-1], ["0", "1", "6", "200"], ["0", "1", "1", "2", "-3"], DECIMALS, DOUBLES, WORDS, DISTINCT_WORDS]
    columns += [["'ann'", "'Ann'", "'bob'", "'Zed'"], DAYS, MOMENTS, ["'low'", "'mid'", "'high'"]]
    rows = ", ".join(f"({key}, {', '.join(map(cell, columns))})" for key in range(1, 9))
    orders = "(1, 1, 2, 'a'), (2, 1, 5, 'Ann'), (3, 4, 1, NULL), (4, NULL, 3, 'B')"
    return ["DELETE FROM t", "DELETE FROM o", f"INSERT INTO t VALUES {rows}", f"INSERT INTO o VALUES {orders}"]


def statement(rng: random.Random) -> str:
    return expand(rng, "change" if rng.random() < 0.15 else "query", rng.randint(2, 4))
