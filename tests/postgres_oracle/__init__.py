"""What the comparisons with PostgreSQL share: a scratch server, a connection, and the records of .slt files."""
