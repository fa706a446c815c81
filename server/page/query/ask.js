// Questions in words.
