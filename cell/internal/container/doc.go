// Package container has the collections in which the state machine and the scheduler keep millions
// of jobs. They grow and shrink in small steps, because every update blocks the whole cell.
//
// [Stack], [Heap] and [Sorted] hold ordinary values. A slab is an array of pointer-free records,
// which the garbage collector does not scan. A [SlabTable] numbers slabs, so that a [Ref] can
// replace a pointer to a record, and an [Index] finds references by name.
package container
