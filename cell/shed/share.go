package shed

import "github.com/fairlead/fairlead/cell"

const (
	// windowSamples is the length of a window. Shares are those of the last one and the present.
	windowSamples = 5
	// A tenant is beyond its share above beyondShare times what its weight gives it, so that equal
	// tenants are not by chance, and quiet below quietShare times.
	beyondShare = 1.1
	quietShare  = 0.25
	// A tenant is quiet in any company while it holds fewer than quietJobs, and submits less than
	// quietBytes in two windows: about 20 small jobs a second.
	quietJobs  = 100
	quietBytes = 128 << 10
)

// window is what tenants submitted in some seconds, whether or not it was shed.
type window struct {
	of             map[cell.TenantID]int64
	bytes, weights int64
}

// weightOf gives a tenant of weight 0 the least share there is.
func weightOf(j *Job) int64 { return max(1, int64(j.Weight)) }

func (w *window) add(j *Job) {
	if w.of == nil {
		w.of = map[cell.TenantID]int64{}
	}
	if _, known := w.of[j.Tenant]; !known {
		w.weights += weightOf(j)
	}
	w.of[j.Tenant] += j.Bytes
	w.bytes += j.Bytes
}

// standing compares a tenant's part of what overloads the cell with its part of the weights of
// those who submit. The log and the disk suffer from what comes in, memory and queues from what is
// held.
func (s *Shedder) standing(j *Job) (beyond, quiet bool) {
	submitted := s.present.of[j.Tenant] + s.last.of[j.Tenant]
	if j.HeldJobs < quietJobs && submitted < quietBytes {
		return false, true
	}
	part := j.HeldPart
	if s.status.Cause == Log || s.status.Cause == Disk {
		part = float64(submitted) / float64(max(1, s.present.bytes+s.last.bytes))
	}
	share := float64(weightOf(j)) / float64(max(s.present.weights, s.last.weights))
	return part > beyondShare*share, part < quietShare*share
}
