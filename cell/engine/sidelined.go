package engine

// sidelined counts a lane's sidelined jobs that have not ended, and those of them that are ready.
// To the state they are jobs of the lane like any other: only the scheduler keeps them apart.
type sidelined struct{ live, ready int32 }

func (c *sidelined) add(j *Job, n int64) {
	if !j.Spec.Sidelined || j.State.Ended() {
		return
	}
	c.live += int32(n)
	if j.State == Ready {
		c.ready += int32(n)
	}
}

// Sidelined returns how many of the lane's live jobs are sidelined, and how many of its ready ones.
func (l *Lane) Sidelined() (live, ready int64) {
	return int64(l.sidelined.live), int64(l.sidelined.ready)
}
