// The statement log.
