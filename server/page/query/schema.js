// Reads the catalog.
