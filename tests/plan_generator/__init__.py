"""The random schemas and statements of `plans_on_postgres.py`, and the sessions that run them."""
