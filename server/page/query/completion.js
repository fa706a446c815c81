// Completes names.
