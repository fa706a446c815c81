// Tables as a tree.
