// Graphs over time.
