package sched

import (
	"testing"
	"time"
)

func TestLargeJobsOfTwoCellsStartBesideSmallOnes(t *testing.T) {
	s := budgetScene{
		Limits:  []string{"100/m"},
		Jobs:    []sceneJob{{[]int32{60}, time.Second}, {[]int32{1}, time.Second}},
		Tenants: []sceneTenant{{0, 1000, 1e-5}, {0, 1000, 1e-5}, {1, 1000, 0}, {1, 1000, 0}},
	}
	if got := s.playFor(t, 2, 10*time.Minute).started; got[0] == 0 || got[1] == 0 {
		t.Errorf("the tenants started %v jobs", got)
	}
}

func TestAChangingShareKeepsThePace(t *testing.T) {
	s := budgetScene{
		Limits:  []string{"8", "1000/24h"},
		Jobs:    []sceneJob{{[]int32{1, 1}, time.Second}},
		Tenants: []sceneTenant{{0, 1000, 0}, {0, 1000, 0.02}},
	}
	if got := s.playFor(t, 2, 5*time.Minute).started; got[0] > 120 {
		t.Errorf("a flood started %d of the day's 1000 jobs in five minutes", got[0])
	}
}

func TestAJobThatWaitsForHoursKeepsNoOtherShare(t *testing.T) {
	s := budgetScene{
		Limits:  []string{"10", "5/24h unpaced"},
		Jobs:    []sceneJob{{[]int32{8, 1}, time.Second}, {[]int32{1, 0}, time.Second}},
		Tenants: []sceneTenant{{0, 1000, 0}, {1, 1000, 0}, {1, 1000, 1}},
	}
	one, two := s.playFor(t, 1, 3*time.Minute).started, s.playFor(t, 2, 3*time.Minute).started
	if two[1] < one[1]*3/4 {
		t.Errorf("two cells start %v jobs, and one starts %v", two, one)
	}
}

func TestALoweredRateKeepsStartingJobs(t *testing.T) {
	sim := newSimulation(t, nil)
	sim.addWorker(8, "mail")
	sim.setBudget("smtp", "1000/24h", parseUnits("mail"))
	sim.submit(500, batchJob("a", "mail"), time.Second)
	sim.runFor(time.Minute)

	sim.setBudget("smtp", "480/24h", parseUnits("mail"))
	sim.started = nil
	sim.runFor(time.Hour)
	sim.wantStarts(map[string]int{"a": 20})
}

// The control plane may be upgraded before the cells.
func TestCellsOfTheLastReleaseShareTwoBudgets(t *testing.T) {
	for seed := range uint64(3) {
		s := budgetScene{
			Limits:  []string{"10/s", "8"},
			Jobs:    []sceneJob{{[]int32{1, 1}, time.Second}},
			Tenants: append(backlogsOf(0, 1000, 1000, 1000), sceneTenant{0, 1000, 0.3}),
			seed:    seed, old: true,
		}
		if got := s.play(t, 4).total(); got < 650 {
			t.Errorf("seed %d: %d jobs started, and 0.18.0 starts about 780", seed, got)
		}
	}
}

// The cells take turns with one connection, so each one's share of the rate dips below its lead.
func TestADeepDipKeepsThePace(t *testing.T) {
	s := budgetScene{
		Limits:  []string{"1", "1000/24h"},
		Jobs:    []sceneJob{{[]int32{1, 1}, 200 * ms}},
		Tenants: backlogsOf(0, 1000, 1000, 1000, 1000),
	}
	if got := s.playFor(t, 2, 10*time.Minute).total(); got > 250 {
		t.Errorf("%d of the day's 1000 jobs started in ten minutes", got)
	}
}
