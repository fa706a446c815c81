// A section that loads its content.
