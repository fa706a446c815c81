// pgx: binary values by what Describe says, binary COPY, batches.
package main

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/jackc/pgconn"
	"github.com/jackc/pgx/v4"
)

type row struct {
	n     int64
	price float64
	at    time.Time
	tags  []string
	facts map[string]int
	mood  string
}

func main() {
	ctx := context.Background()
	conn := must(pgx.Connect(ctx, ""))
	check(conn.Ping(ctx), nil)
	// What version 5 sends to ping and to forget its statements.
	must(conn.Exec(ctx, "-- ping"))
	must(conn.Exec(ctx, "deallocate all"))
	must(conn.Exec(ctx, `CREATE TYPE mood AS ENUM ('sad', 'fine');
		CREATE TABLE t (n bigint PRIMARY KEY, price numeric(6,2), at timestamp, tags varchar[], facts jsonb, mood mood)`))

	in, out := row{1 << 40, 12.5, time.Unix(1e9, 5000).UTC(), []string{"é", ""}, map[string]int{"a": 1}, "fine"}, row{}
	insert := "INSERT INTO t VALUES ($1, $2, $3, $4, $5, $6) RETURNING *"
	inserted := conn.QueryRow(ctx, insert, in.n, in.price, in.at, in.tags, in.facts, in.mood)
	check(inserted.Scan(&out.n, &out.price, &out.at, &out.tags, &out.facts, &out.mood), nil)
	check(out, in)

	rows := pgx.CopyFromRows([][]any{{1, 0.25}, {2, nil}})
	check(must(conn.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"n", "price"}, rows)), int64(2))

	// A batch is one transaction.
	batch := &pgx.Batch{}
	batch.Queue("UPDATE t SET price = $1", 0)
	batch.Queue("INSERT INTO t (n) VALUES ($1)", 1)
	check(conn.SendBatch(ctx, batch).Close().(*pgconn.PgError).Code, "23505")
	check(conn.QueryRow(ctx, "SELECT sum(price) FROM t WHERE n = ANY($1)", []int64{1, in.n}).Scan(&out.price), nil)
	check(out.price, 12.75)
	check(conn.Close(ctx), nil)
}

func must[T any](value T, err error) T {
	check(err, nil)
	return value
}

func check(found, expected any) {
	if !reflect.DeepEqual(found, expected) {
		panic(fmt.Sprintf("%v instead of %v", found, expected))
	}
}
