"""Django on a database file: `"ENGINE": "orrerydb.django"`, with the file as `NAME`."""
