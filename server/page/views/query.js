// The query view.
