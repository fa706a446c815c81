// Advice and decisions.
