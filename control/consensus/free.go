package consensus

// FreeBytes returns the free room of the disk that a log's directory is on, also while the log is
// not open. It returns errors.ErrUnsupported on systems that do not tell.
func FreeBytes(dir string) (int64, error) { return freeBytes(dir) }
