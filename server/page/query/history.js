// Earlier statements.
