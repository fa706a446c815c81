"""A Django site whose workers share one database file."""
