// Nodes and backups.
