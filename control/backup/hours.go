package backup

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// The hourly cost and SLO records never change, and every backup of two months would repeat them.
// So a cluster's backups share one directory of records, and each has only an index of their names.
// A record begins with its own checksum, and is deleted once no index names it.
const (
	hoursIndexFile = "hours.gz"
	// hourPrefix begins the name by which a record is read as a file of a backup.
	hourPrefix = "hours/"
	// HourBytesMax limits a record, which is held in memory. A million active tenants fit.
	HourBytesMax = 64 << 20
	// hoursIndexBytesMax limits an index after decompression. Two months of a thousand cells fit.
	hoursIndexBytesMax = 256 << 20
)

// Hours is a source of the cost and SLO records, of which each covers one cell and up to an hour.
type Hours interface {
	// List returns the records' names. Records with the same name are interchangeable. With an
	// error, it may still return some of them.
	List(ctx context.Context) ([]string, error)
	// Read returns an error that wraps [fs.ErrNotExist] if the record has been replaced or has expired.
	Read(ctx context.Context, name string) ([]byte, error)
}

// HourFile returns the name by which [Catalog.Open] finds a record.
func HourFile(name string) string { return hourPrefix + name }

// HoursDir returns the directory of the target in which a backup's records are.
func HoursDir(id string) string {
	_, cluster, _ := strings.Cut(id, "-")
	return "hours-" + cluster + "/"
}

// pathOf returns the name of a backup's file in the store.
func pathOf(id, name string) string {
	if record, shared := strings.CutPrefix(name, hourPrefix); shared {
		return HoursDir(id) + record
	}
	return id + "/" + name
}

// hourSum also covers the name, which says whose hour a record is.
func hourSum(name string, data []byte) []byte {
	sum := sha256.New()
	_, _ = sum.Write([]byte(name + "\n")) // a hash never fails
	_, _ = sum.Write(data)
	return sum.Sum(nil)
}

// DecodeHour reads a stored record. It returns [ErrDamaged] if that does not match its checksum.
func DecodeHour(name string, r io.Reader) ([]byte, error) {
	stored, err := io.ReadAll(io.LimitReader(r, sha256.Size+HourBytesMax))
	if err != nil {
		return nil, err
	}
	if len(stored) < sha256.Size || !bytes.Equal(stored[:sha256.Size], hourSum(name, stored[sha256.Size:])) {
		return nil, fmt.Errorf("%w: it does not match its checksum", ErrDamaged)
	}
	return stored[sha256.Size:], nil
}

// DecodeHoursIndex returns the names in a backup's index of records, or [ErrDamaged].
func DecodeHoursIndex(index []byte) ([]string, error) {
	var text []byte
	r, err := gzip.NewReader(bytes.NewReader(index))
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(r, hoursIndexBytesMax))
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrDamaged, hoursIndexFile, err)
	}
	return strings.Fields(string(text)), nil
}

// SaveHours adds the records of source to an unfinished backup, and stores those that the target
// lacks. progress gets the size of each, and ends the work by returning an error.
//
// A failure goes into the manifest, because it is no reason to discard the snapshots of the jobs.
func (c Catalog) SaveHours(ctx context.Context, b *pb.Backup, source Hours, progress func(int) error) {
	if err := c.saveHours(ctx, b, source, progress); err != nil {
		b.HoursError = strings.ToValidUTF8(err.Error(), "?")
	}
}

func (c Catalog) saveHours(
	ctx context.Context, b *pb.Backup, source Hours, progress func(int) error,
) error {
	names, unlisted := source.List(ctx)
	if len(names) == 0 {
		return unlisted
	}

	// The index comes first, so that nobody prunes the records while they are stored.
	if err := c.putHoursIndex(ctx, b, names); err != nil {
		return err
	}
	stored, failed := c.putHours(ctx, b.GetId(), names, source, progress)
	if len(stored) < len(names) {
		failed = cmp.Or(failed, c.putHoursIndex(ctx, b, stored))
	}
	return cmp.Or(failed, unlisted)
}

// putHours stores the records that the target lacks, and returns those of names that it then has.
func (c Catalog) putHours(
	ctx context.Context, id string, names []string, source Hours, progress func(int) error,
) (stored []string, failed error) {
	existing, stopped := c.Store.List(ctx, HoursDir(id))
	slices.Sort(existing)

	for _, name := range names {
		if _, exists := slices.BinarySearch(existing, HoursDir(id)+name); exists {
			stored = append(stored, name)
			continue
		}
		stopped = cmp.Or(stopped, context.Cause(ctx))
		if stopped != nil {
			continue
		}

		data, err := source.Read(ctx, name)
		if err == nil && len(data) > HourBytesMax {
			err = fmt.Errorf("it has %d bytes, above the limit of %d", len(data), HourBytesMax)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil { // one unreadable record must not keep all later ones out of every backup
			failed = cmp.Or(failed, fmt.Errorf("reading the record %s: %w", name, err))
			continue
		}

		stopped = c.putBytes(ctx, id, HourFile(name), append(hourSum(name, data), data...))
		if stopped == nil {
			stored = append(stored, name)
			stopped = progress(len(data))
		}
	}
	return stored, cmp.Or(stopped, failed)
}

func (c Catalog) putHoursIndex(ctx context.Context, b *pb.Backup, names []string) error {
	var index bytes.Buffer
	w := gzip.NewWriter(&index)
	_, err := io.WriteString(w, strings.Join(names, "\n")+"\n")
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	if err := c.putBytes(ctx, b.GetId(), hoursIndexFile, index.Bytes()); err != nil {
		return err
	}

	sum := sha256.Sum256(index.Bytes())
	b.Hours = int64(len(names))
	b.HoursIndex = &pb.BackupFile{
		Name: hoursIndexFile, Bytes: int64(index.Len()), Sha256: hex.EncodeToString(sum[:]),
	}
	return nil
}

func (c Catalog) putBytes(ctx context.Context, id, name string, data []byte) error {
	if err := CheckName(id, name); err != nil {
		return err
	}
	return c.Store.Put(ctx, pathOf(id, name), bytes.NewReader(data))
}

// PruneHours deletes the records that no backup of id's cluster names, finished or not. It deletes
// nothing if it cannot tell which those are.
func (c Catalog) PruneHours(ctx context.Context, id string) error {
	// Records are listed first, because a record is stored only after an index that names it.
	dir := HoursDir(id)
	records, err := c.Store.List(ctx, dir)
	if err != nil || len(records) == 0 {
		return err
	}
	files, err := c.Store.List(ctx, "")
	if err != nil {
		return err
	}

	unnamed := map[string]bool{}
	for _, record := range records {
		unnamed[strings.TrimPrefix(record, dir)] = true
	}
	for _, path := range files {
		other, file, _ := strings.Cut(path, "/")
		_, isBackup := timeOf(other)
		mayBeIndex := file == hoursIndexFile || path == other+"/" // a directory that cannot be read
		if !isBackup || !mayBeIndex || HoursDir(other) != dir || len(unnamed) == 0 {
			continue
		}

		names, err := c.readHoursIndex(ctx, other)
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrDamaged) {
			return fmt.Errorf("reading %s of %s: %w", hoursIndexFile, other, err)
		}
		for _, name := range names {
			delete(unnamed, name)
		}
	}

	for name := range unnamed {
		if err := c.Store.Delete(ctx, dir+name); err != nil {
			return err
		}
	}
	return nil
}

func (c Catalog) readHoursIndex(ctx context.Context, id string) ([]string, error) {
	r, err := c.Open(ctx, id, hoursIndexFile)
	if err != nil {
		return nil, err
	}
	index, err := io.ReadAll(io.LimitReader(r, hoursIndexBytesMax))
	if err := errors.Join(err, r.Close()); err != nil {
		return nil, err
	}
	return DecodeHoursIndex(index)
}
