"""Races and transaction bugs from public reports, each written anew as a small psycopg program.

`race(False)` is the racy form and `race(True)` the corrected one. The programs model a report's mechanism and are not the application's
code: the schemas are invented, and a correction may differ from the application's own. `on_postgres.py` confirms them on PostgreSQL.
"""

from collections.abc import Callable

from . import consistency, counters, limits, locks, queues, retries, uniqueness
from .race import Race

RACES: list[Callable[[bool], Race]] = [
    counters.wallet_balance,
    counters.ledger_running_balance,
    counters.counter_cache_decrement,
    counters.invoice_number,
    uniqueness.get_or_create_user,
    uniqueness.unique_violation_without_savepoint,
    uniqueness.insert_or_select_returns_nothing,
    uniqueness.insert_where_not_exists,
    uniqueness.delete_and_reinsert,
    limits.double_booking,
    limits.oversold_stock,
    limits.authorization_code_used_twice,
    consistency.last_admin_demoted,
    consistency.folder_cycle,
    consistency.reply_to_deleted_post,
    consistency.export_with_dangling_references,
    queues.claim_with_unlocked_subquery,
    queues.blocked_job_is_never_woken,
    queues.poller_skips_an_event,
    locks.batch_update_deadlock,
    locks.foreign_key_deadlock,
    locks.advisory_lock_released_before_commit,
    retries.serialization_failure_not_retried,
    retries.insert_repeated_after_lost_answer,
    retries.webhook_recorded_before_handled,
]
