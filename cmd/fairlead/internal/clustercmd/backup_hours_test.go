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

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/control/backup"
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
