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
