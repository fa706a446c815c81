// Shows results.
