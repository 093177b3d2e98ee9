package state

import (
	"testing"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/placement"
)

func TestRestoredBackupHasTheRunningLevel(t *testing.T) {
	for level := command.FeatureLevelFirst; level <= cell.LevelMin; level++ {
		saved := snapshotOf(t, clusterStateAt(t, level).View())
		for _, id := range []string{"cl-1", "another"} {
			running := New()
			apply(t, running, 1, command.CreateCluster{ID: id, Time: 5000})
			apply(t, running, 2, command.SetFeatureLevel{Level: cell.LevelMin, Time: 5000})

			s, _ := restoreBackup(t, saved, running, 6000)
			c, _ := s.View().Cluster()
			if c.FeatureLevel != cell.LevelMin || !c.Recovery.Active || c.Restored == 0 {
				t.Errorf("a backup of level %d, restored to cluster %s, has %+v", level, id, c)
			}
		}
	}
}

// Tenants that arrived after the backup may depend on pinned workers.
func TestRestoreUnpinsOnlyCellsThatAreStillEmpty(t *testing.T) {
	saved, running := snapshotOf(t, clusterStateAt(t, levelLeveling-1).View()), clusterState(t)
	for _, c := range []command.Command{
		command.SetCellPhase{Cell: "us", Phase: placement.PhaseOpen, Time: 3000},
		command.Assign{Tenant: "b", Cell: "us", Time: 3000},
	} {
		if r := apply(t, running, running.Index()+1, c); r.Refused != nil {
			t.Fatal(r.Refused)
		}
	}

	s, _ := restoreBackup(t, saved, running, 6000)
	for id, want := range map[cell.ID]bool{"eu": false, "us": false, "new": true} {
		if c, _ := s.View().Cell(id); (c.UnpinnedSince != 0) != want {
			t.Errorf("%s is unpinned since %d, want unpinned = %t", id, c.UnpinnedSince, want)
		}
	}
}
