// Package backup takes, stores and expires backups. [Scheduler] takes them, and [Catalog] reads and
// writes them in a target.
//
// A backup is a directory that is named after its id. It holds snapshots in the format of "fairlead
// cluster snapshot save", and a manifest with their checksums. The manifest is written last and
// deleted first, so a backup that has one is whole. Several clusters may share a target. The cost and
// SLO records are beside the backups, which share them. So are the revocations that [Recorder] stores.
package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	manifestFile     = "manifest.json"
	formatPlain      = 1
	manifestBytesMax = 16 << 20
	// manifestReadsMax limits the manifests that are read at a time.
	manifestReadsMax = 8
	// damageUnreadable begins the damage of a backup whose manifest the store does not return.
	damageUnreadable = manifestFile + " cannot be read: "
)

// ErrDamaged is wrapped by errors about a file that is missing or does not match its checksum.
var ErrDamaged = errors.New("damaged file")

// Store is a directory or a bucket. Names are separated by slashes. Every method returns once its
// context ends, and so does a read of an opened file.
type Store interface {
	// Put stores a file durably, and leaves none if r fails.
	Put(ctx context.Context, name string, r io.Reader) error
	// Open returns an error that wraps [fs.ErrNotExist] if there is no such file.
	Open(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns the names of all files that begin with prefix. A directory that cannot be read
	// is listed itself, with a trailing slash.
	List(ctx context.Context, prefix string) ([]string, error)
	// Delete removes a file if it exists.
	Delete(ctx context.Context, name string) error
}

// Catalog reads and writes the backups in a store. It is safe for concurrent use.
type Catalog struct{ Store Store }

// storedManifest is the content of a manifest file.
type storedManifest struct {
	Format uint32          `json:"format"`
	SHA256 string          `json:"sha256"` // of Backup without white space
	Backup json.RawMessage `json:"backup"`
}

func (m storedManifest) sum() string {
	var compact bytes.Buffer
	_ = json.Compact(&compact, m.Backup) // invalid JSON gets a wrong sum
	sum := sha256.Sum256(compact.Bytes())
	return hex.EncodeToString(sum[:])
}

// Put stores a file of an unfinished backup.
func (c Catalog) Put(ctx context.Context, id, name string, write func(io.Writer) error) error {
	if err := CheckName(id, name); err != nil {
		return err
	}

	r, w := io.Pipe()
	stored := make(chan error, 1)
	go func() {
		err := c.Store.Put(ctx, id+"/"+name, r)
		r.CloseWithError(err)
		stored <- err
	}()
	err := write(w)
	w.CloseWithError(err)
	if storeErr := <-stored; err == nil {
		return storeErr
	}
	return err
}

// Commit finishes a backup. It removes the files that the manifest does not list, and stores the
// manifest.
func (c Catalog) Commit(ctx context.Context, b *pb.Backup) error {
	if err := c.deleteUnlisted(ctx, b); err != nil {
		return err
	}

	body, err := protojson.Marshal(b)
	if err != nil {
		return err
	}

	m := storedManifest{Format: max(formatPlain, b.GetFormat()), Backup: body}
	m.SHA256 = m.sum()
	return c.Put(ctx, b.GetId(), manifestFile, func(w io.Writer) error {
		out := json.NewEncoder(w)
		out.SetEscapeHTML(false) // which would change the sum
		out.SetIndent("", "  ")
		return out.Encode(m)
	})
}

// deleteUnlisted deletes the files that a manifest does not list, except for the checkpoint.
func (c Catalog) deleteUnlisted(ctx context.Context, b *pb.Backup) error {
	return c.deleteFiles(ctx, b.GetId(), func(name string) bool {
		return File(b, name) == nil && name != b.GetHoursIndex().GetName() && name != checkpointFile
	})
}

// Remove deletes a backup, finished or not.
func (c Catalog) Remove(ctx context.Context, id string) error {
	if err := CheckName(id, manifestFile); err != nil {
		return err
	}
	if err := c.Store.Delete(ctx, id+"/"+manifestFile); err != nil {
		return err
	}

	// The checkpoint goes last, so that the next leader completes an interrupted removal.
	if err := c.deleteUnlisted(ctx, &pb.Backup{Id: id}); err != nil {
		return err
	}
	return c.Store.Delete(ctx, id+"/"+checkpointFile)
}

func (c Catalog) deleteFiles(ctx context.Context, id string, match func(name string) bool) error {
	names, err := c.Store.List(ctx, id+"/")
	for _, name := range names {
		if err == nil && match(strings.TrimPrefix(name, id+"/")) {
			err = c.Store.Delete(ctx, name)
		}
	}
	return err
}

// Open returns a file of a backup. Use [Copy] to verify it.
func (c Catalog) Open(ctx context.Context, id, name string) (io.ReadCloser, error) {
	if err := CheckName(id, name); err != nil {
		return nil, err
	}
	if name == RevocationsFile {
		return c.openRevocations(ctx, id)
	}
	return c.Store.Open(ctx, pathOf(id, name))
}

// CheckFormat returns a *[cell.FieldError] if a backup's format is above formatMax. A reader that
// does not know the format would restore the backup only in part, and not notice.
func (c Catalog) CheckFormat(ctx context.Context, id string, formatMax uint32) error {
	if formatMax >= FormatMax {
		return nil
	}

	b := c.read(ctx, id)
	if Unreadable(b) {
		return errors.New(b.GetDamage())
	}
	if b.GetFormat() > max(formatPlain, formatMax) {
		return cell.Invalidf("format_max", "use the fairlead command of the server's release",
			"is below %d, the format of backup %s, during which tenants migrated", b.GetFormat(), id)
	}
	return nil
}

// List returns the finished backups, newest first.
func (c Catalog) List(ctx context.Context) ([]*pb.Backup, error) {
	all, _, err := c.list(ctx)
	return all, err
}

// ListAll is like List, but also returns the backups that are running or were interrupted.
func (c Catalog) ListAll(ctx context.Context) (*pb.ListBackupsResponse, error) {
	all, unfinished, err := c.list(ctx)
	listing := &pb.ListBackupsResponse{Backups: all}
	for _, id := range unfinished {
		started, _ := timeOf(id)
		b := &pb.Backup{Id: id, StartTime: timestamppb.New(started)}
		listing.Unfinished = append(listing.Unfinished, b)
	}
	return listing, err
}

// list also returns the ids of the backups without a manifest.
func (c Catalog) list(ctx context.Context) (all []*pb.Backup, unfinished []string, err error) {
	names, err := c.Store.List(ctx, "")
	if err != nil {
		return nil, nil, err
	}

	mayBeFinished := map[string]bool{}
	for _, name := range names {
		id, file, nested := strings.Cut(name, "/")
		if _, ok := timeOf(id); ok && nested {
			mayBeFinished[id] = mayBeFinished[id] || file == manifestFile || file == ""
		}
	}

	ids := slices.Sorted(maps.Keys(mayBeFinished))
	manifests := make([]*pb.Backup, len(ids))
	var reads errgroup.Group
	reads.SetLimit(manifestReadsMax)

	for i, id := range ids {
		if !mayBeFinished[id] {
			continue
		}
		reads.Go(func() error {
			manifests[i] = c.read(ctx, id)
			return context.Cause(ctx)
		})
	}

	if err := reads.Wait(); err != nil {
		return nil, nil, err
	}

	for i, b := range slices.Backward(manifests) {
		if b == nil {
			unfinished = append(unfinished, ids[i])
		} else {
			all = append(all, b)
		}
	}
	return all, unfinished, nil
}

// read returns a backup's manifest, or nil if it has none.
func (c Catalog) read(ctx context.Context, id string) *pb.Backup {
	r, err := c.Open(ctx, id, manifestFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return damaged(id, damageUnreadable+err.Error())
	}
	text, err := io.ReadAll(io.LimitReader(r, manifestBytesMax))
	if err = errors.Join(err, r.Close()); err != nil {
		return damaged(id, damageUnreadable+err.Error())
	}
	return decodeManifest(id, text)
}

func decodeManifest(id string, text []byte) *pb.Backup {
	text = bytes.TrimPrefix(text, []byte("\uFEFF")) // some editors add a byte order mark
	var m storedManifest
	var damage string
	b := &pb.Backup{}
	switch {
	case json.Unmarshal(text, &m) != nil:
		damage = "is truncated or is not JSON"
	case m.Format < formatPlain || m.Format > FormatMax:
		damage = fmt.Sprintf("has format %d, and this release reads up to %d", m.Format, FormatMax)
	case m.sum() != m.SHA256:
		damage = "does not match its checksum"
	case protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(m.Backup, b) != nil,
		b.GetId() != id, File(b, ControlFile) == nil:
		damage = "does not describe this backup"
	default:
		return b
	}
	return damaged(id, manifestFile+" "+damage)
}

func damaged(id, damage string) *pb.Backup {
	started, _ := timeOf(id)
	return &pb.Backup{
		Id: id, StartTime: timestamppb.New(started), Damage: strings.ToValidUTF8(damage, "?"),
	}
}

// Copy copies a backup's file from r to w. It returns [ErrDamaged] if the file differs from its
// entry in the manifest.
func Copy(w io.Writer, r io.Reader, f *pb.BackupFile) error {
	sum := sha256.New()
	n, err := io.Copy(io.MultiWriter(w, sum), io.LimitReader(r, f.GetBytes()+1))
	switch {
	case err != nil:
		return err
	case n < f.GetBytes():
		return fmt.Errorf("%w: %s ends after %d of %d bytes",
			ErrDamaged, f.GetName(), n, f.GetBytes())
	case hex.EncodeToString(sum.Sum(nil)) != f.GetSha256():
		return fmt.Errorf("%w: %s does not match its checksum", ErrDamaged, f.GetName())
	default:
		return nil
	}
}

// unfinishedAgeMax is the age at which a backup without a manifest is taken to be abandoned, unless
// it has a checkpoint of this history.
const unfinishedAgeMax = 6 * time.Hour

// Prune deletes the backups that have expired for own's server, and returns the cluster's others,
// newest first, with their expiry times. If a deletion fails, it continues with the rest and also
// returns the first error.
func (c Catalog) Prune(
	ctx context.Context, own History, keep Retention, now time.Time,
) (kept []*pb.Backup, listed bool, err error) {
	all, unfinished, err := c.list(ctx)
	if err != nil {
		return nil, false, err
	}

	remove := func(id string) error {
		if err := c.Remove(ctx, id); err != nil {
			return fmt.Errorf("deleting %s: %w", id, err)
		}
		return nil
	}
	for _, id := range unfinished {
		started, _ := timeOf(id)
		if !BelongsTo(id, own.Cluster) || now.Sub(started) < unfinishedAgeMax {
			continue
		}
		if at := c.readCheckpoint(ctx, id); at == nil || HistoryOf(at.manifest) != own {
			err = cmp.Or(err, remove(id))
		}
	}

	for _, b := range keep.SetExpiry(all, own, now) {
		if b.GetExpireTime() != nil && b.GetExpireTime().AsTime().Before(now) {
			failure := remove(b.GetId())
			if failure == nil {
				continue
			}
			err = cmp.Or(err, failure)
		}
		kept = append(kept, b)
	}
	return kept, true, err
}
