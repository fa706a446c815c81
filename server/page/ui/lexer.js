// SQL as tokens.
