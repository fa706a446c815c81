// CSV and JSON.
