package clustercmd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/consensus"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// fixedStore has the same content in every file.
type fixedStore struct {
	backup.Store

	content []byte
}

func (s fixedStore) Open(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(s.content)), nil
}

// loadProblem loads a file that matches its manifest, and returns why it was rejected.
func loadProblem(t *testing.T, entry *pb.BackupFile, content []byte) *failure.Problem {
	t.Helper()
	entry.Bytes, entry.Sha256 = int64(len(content)), fmt.Sprintf("%x", sha256.Sum256(content))
	b := &pb.Backup{Id: "20260301T120000.000Z-5d41402abc4b", Files: []*pb.BackupFile{entry}}
	source := &backupSource{
		app:     &cli.App{Err: io.Discard, Now: time.Now},
		catalog: backup.Catalog{Store: fixedStore{content: content}},
		loaded:  map[string]*loadedFile{},
	}
	defer source.close()

	_, err := source.load(t.Context(), b, entry.GetName())
	if err == nil || failure.Explain(err).Code != failure.Refused {
		t.Fatalf("loading %s returned %v, want a rejection", entry.GetName(), err)
	}
	return failure.Explain(err)
}

func TestABackupOfALaterReleaseIsNotCalledDamaged(t *testing.T) {
	const unknown = "a format of a later release"
	var saved bytes.Buffer
	info := consensus.SavedInfo{Size: int64(len(unknown))}
	if err := consensus.WriteSaved(&saved, info, strings.NewReader(unknown)); err != nil {
		t.Fatal(err)
	}

	entries := []*pb.BackupFile{{Name: backup.ControlFile}, {Name: "cell-a.snap", Cell: "a"}}
	for _, entry := range entries {
		intact := loadProblem(t, entry, saved.Bytes())
		if strings.Contains(intact.What, "damaged") || !strings.Contains(intact.Remedy, "release") {
			t.Errorf("an intact %s: %s; %s", entry.GetName(), intact.What, intact.Remedy)
		}

		truncated := loadProblem(t, entry, saved.Bytes()[:saved.Len()-1])
		if !strings.Contains(truncated.What, "is damaged") {
			t.Errorf("a truncated %s: %s", entry.GetName(), truncated.What)
		}
	}
}

// deniedStore lists a backup, but does not let the caller read it.
type deniedStore struct{ backup.Store }

func (deniedStore) List(context.Context, string) ([]string, error) {
	return []string{"20260301T120000.000Z-5d41402abc4b/manifest.json"}, nil
}

func (deniedStore) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, fs.ErrPermission
}

// An operator who is told that the newest backup is damaged restores an older one, and loses jobs.
func TestAnUnreadableBackupIsNotCalledDamaged(t *testing.T) {
	all, err := backup.Catalog{Store: deniedStore{}}.List(t.Context())
	if err != nil || len(all) != 1 {
		t.Fatalf("listed %v, %v; want one backup", all, err)
	}

	_, err = (&backupSource{all: all}).newest()
	if err == nil {
		t.Fatal("the unreadable backup was selected")
	}
	p := failure.Explain(err)
	if strings.Contains(p.What, "damaged") || !strings.Contains(p.Why, "permission denied") ||
		!strings.Contains(p.Remedy, "permissions") {
		t.Errorf("got %s: %s; %s", p.What, p.Why, p.Remedy)
	}
}
