// The SQL editor.
