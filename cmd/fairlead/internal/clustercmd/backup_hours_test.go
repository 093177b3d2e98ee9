package clustercmd

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/control/backup"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// distantStore takes a second to find that it lacks a file.
type distantStore struct{ backup.Store }

func (distantStore) Open(context.Context, string) (io.ReadCloser, error) {
	<-time.After(time.Second)
	return nil, fs.ErrNotExist
}

func TestHoursAreReadInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var progress strings.Builder
		h := &savedHours{source: &backupSource{
			app: &cli.App{Err: &progress, Now: time.Now}, catalog: backup.Catalog{Store: distantStore{}},
		}}
		for i := range 1500 {
			h.records = append(h.records, savedHour{"20260301T120000.000Z-5d41402abc4b", fmt.Sprint("h", i)})
		}

		began := time.Now()
		err := h.each(t.Context(), "restore", nil)
		if took := time.Since(began); err != nil || took > 100*time.Second {
			t.Errorf("reading took %v: %v", took, err)
		}
		if len(h.damage) != len(h.records) || !strings.Contains(progress.String(), " of 1500") {
			t.Errorf("%s, after the progress %q", h.damageText(), &progress)
		}
	})
}

func TestRecordsOfAnotherInstallationAreRejected(t *testing.T) {
	backupOf := func(cluster string, created int64) *pb.Backup {
		at := time.Unix(created, 0)
		return &pb.Backup{
			Id: backup.NewID(cluster, at), ClusterId: cluster,
			ClusterCreateTime: timestamppb.New(at),
		}
	}

	own := backupOf("production", 1)
	for _, b := range []*pb.Backup{own, backupOf("production", 2), backupOf("staging", 1)} {
		cr := &clusterRestore{
			backupRestoreFlags: &backupRestoreFlags{records: true},
			source:             &backupSource{all: []*pb.Backup{b}, named: true},
		}
		if err := cr.chooseBackups(backup.HistoryOf(own)); (err == nil) != (b == own) {
			t.Errorf("%v: got %v", b, err)
		}
	}
}
