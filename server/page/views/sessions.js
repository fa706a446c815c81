// Who blocks whom.
