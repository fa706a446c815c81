// A table with pages.
