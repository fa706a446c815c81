// Runs several statements.
