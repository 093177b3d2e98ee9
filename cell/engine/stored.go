package engine

// StoredPayloadBytesMin is the size from which a payload is read from the replica's disk instead of
// being kept in memory.
const StoredPayloadBytesMin = 1 << 10
