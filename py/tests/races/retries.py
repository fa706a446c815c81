"""Retries that are missing, that repeat finished work, or that skip unfinished work."""

from contextlib import nullcontext
from functools import partial

from .race import Race
from .support import column, retry_on_new_connections, retry_serialization_failures, returned, scalar


def serialization_failure_not_retried(fixed: bool) -> Race:
    """Five Bells Ledger answered with a 500 when PostgreSQL could not serialize a concurrent update, where it should have retried."""

    def transfer(con, payer, amount):
        with con.transaction():
            con.execute("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ")
            if scalar(con, "SELECT balance FROM accounts WHERE name = %s", payer) < amount:
                return None
            con.execute("UPDATE accounts SET balance = balance - %s WHERE name = %s", [amount, payer])
            con.execute("UPDATE accounts SET balance = balance + %s WHERE name = 'shop'", [amount])
        return amount

    def pay(con, payer, amount):
        action = partial(transfer, payer=payer, amount=amount)
        return retry_serialization_failures(con, action) if fixed else action(con)

    def money_is_kept(con, results):
        assert scalar(con, "SELECT sum(balance) FROM accounts") == 200
        assert scalar(con, "SELECT balance FROM accounts WHERE name = 'shop'") == sum(returned(results))

    return Race(
        source="https://github.com/interledger-deprecated/five-bells-ledger/issues/388",
        setup="""
            CREATE TABLE accounts (name text PRIMARY KEY, balance int NOT NULL);
            INSERT INTO accounts VALUES ('ann', 100), ('bob', 100), ('shop', 0)""",
        clients=[partial(pay, payer="ann", amount=30), partial(pay, payer="bob", amount=45)],
        invariant=money_is_kept,
    )


def insert_repeated_after_lost_answer(fixed: bool) -> Race:
    """Agentuity's SDK repeated any statement after a lost connection.

    An INSERT with a key from the server that had committed, but whose answer was lost, stored its row twice.
    """

    def post(con, request_number):
        body = f"message {request_number}"

        def insert(con):
            if fixed:
                # The client chooses the key, and keeps it across attempts.
                con.execute("INSERT INTO messages (id, body) VALUES (%s, %s) ON CONFLICT (id) DO NOTHING", [request_number, body])
            else:
                con.execute("INSERT INTO messages (body) VALUES (%s)", [body])

        retry_on_new_connections(con, insert)
        return body

    def each_message_is_stored_once(con, results):
        stored = column(con, "SELECT body FROM messages ORDER BY body")
        assert len(stored) == len(set(stored)), f"the messages are {stored}"
        assert set(returned(results)) <= set(stored), f"{returned(results)} were acknowledged, and {stored} are stored"

    return Race(
        source="https://github.com/agentuity/sdk/issues/911",
        setup="CREATE TABLE messages (id bigserial PRIMARY KEY, body text NOT NULL)",
        clients=[partial(post, request_number=request_number) for request_number in (1, 2)],
        invariant=each_message_is_stored_once,
        faults=("unknown_commit",),
    )


def webhook_recorded_before_handled(fixed: bool) -> Race:
    """dj-stripe stored a webhook's event before it ran the handlers, so after a failed handler the redelivery passed for a duplicate.

    Here the handler fails because it loses its connection.
    """

    def receive(con, event_id):
        with con.transaction() if fixed else nullcontext():
            is_new = con.execute("INSERT INTO webhook_events VALUES (%s) ON CONFLICT DO NOTHING", [event_id]).rowcount
            if is_new:
                con.execute("INSERT INTO credits VALUES (%s, 10)", [event_id])

    def deliver(con, event_id):
        # The sender repeats a delivery until it is acknowledged.
        retry_on_new_connections(con, partial(receive, event_id=event_id))
        return event_id

    def acknowledged_events_are_credited_once(con, results):
        credited = column(con, "SELECT event_id FROM credits ORDER BY event_id")
        assert len(credited) == len(set(credited)), f"the credited events are {credited}"
        assert set(returned(results)) <= set(credited), f"{returned(results)} were acknowledged, and {credited} are credited"

    return Race(
        source="https://github.com/dj-stripe/dj-stripe/issues/832",
        setup="""
            CREATE TABLE webhook_events (id text PRIMARY KEY);
            CREATE TABLE credits (event_id text NOT NULL REFERENCES webhook_events, amount int NOT NULL)""",
        clients=[partial(deliver, event_id=event_id) for event_id in ("event-1", "event-2")],
        invariant=acknowledged_events_are_credited_once,
        faults=("crash",),
    )
