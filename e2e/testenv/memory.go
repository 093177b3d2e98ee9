package testenv

import "runtime"

// LiveHeap returns the bytes of reachable heap objects.
func LiveHeap() int64 {
	runtime.GC()
	runtime.GC() // the second collection empties sync.Pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
