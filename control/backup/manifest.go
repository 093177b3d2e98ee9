package backup

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// ControlFile is the name of the control plane's snapshot.
const ControlFile = "control.snap"

// The formats of a backup after the first.
const (
	// FormatSearch needs a restore that looks for a tenant in every cell's snapshot. Any other would
	// start the tenant without its jobs.
	FormatSearch = 2
	// FormatMax is the highest format that this release reads and writes.
	FormatMax = FormatSearch
)

// idTimeLayout sorts by time and has no character that a file system or a shell treats specially.
const idTimeLayout = "20060102T150405.000Z"

// CellFile returns the name of a cell's snapshot.
func CellFile(name string) string { return "cells/" + name + ".snap" }

// NewID returns the id of a cluster's backup that starts now.
func NewID(cluster string, now time.Time) string {
	return now.UTC().Format(idTimeLayout) + clusterSuffix(cluster)
}

func clusterSuffix(cluster string) string {
	sum := sha256.Sum256([]byte(cluster))
	return fmt.Sprintf("-%x", sum[:6])
}

// BelongsTo reports whether a backup's id is one of the cluster's.
func BelongsTo(id, cluster string) bool { return strings.HasSuffix(id, clusterSuffix(cluster)) }

// timeOf returns the time in an id, or false if id is not a backup's.
func timeOf(id string) (time.Time, bool) {
	stamp, hash, _ := strings.Cut(id, "-")
	t, err := time.Parse(idTimeLayout, stamp)
	return t, err == nil && hash != "" && strings.Trim(hash, "0123456789abcdef") == ""
}

// CheckName returns a *[cell.FieldError] unless id and name can locate a file of a backup.
func CheckName(id, name string) error {
	if _, ok := timeOf(id); !ok {
		return cell.Invalidf("id", "give one that fairlead backup list shows",
			"is %.60q, which is not a backup's id", id)
	}
	if !fs.ValidPath(name) || name == "." || strings.Contains(name, `\`) {
		return cell.Invalidf("file", "give a name from the backup's manifest",
			"is %.60q, which is not a path in a backup", name)
	}
	return nil
}

// File returns a file's entry in a manifest, or nil.
func File(b *pb.Backup, name string) *pb.BackupFile {
	for _, f := range b.GetFiles() {
		if f.GetName() == name {
			return f
		}
	}
	return nil
}

// Complete reports whether a backup has the control plane and all data of every cell.
func Complete(b *pb.Backup) bool { return b.GetDamage() == "" && len(b.GetGaps()) == 0 }

// Unreadable reports whether reading the manifest failed. The backup may still be intact.
func Unreadable(b *pb.Backup) bool { return strings.HasPrefix(b.GetDamage(), damageUnreadable) }

// Covers reports whether a backup has all data of a cell.
func Covers(b *pb.Backup, name string) bool {
	return File(b, CellFile(name)) != nil &&
		!slices.ContainsFunc(b.GetGaps(), func(g *pb.BackupGap) bool { return g.GetCell() == name })
}

// DescribeGaps lists a backup's gaps in one line.
func DescribeGaps(b *pb.Backup) string {
	var gaps []string
	for _, g := range b.GetGaps() {
		gaps = append(gaps, g.GetCell()+": "+g.GetReason())
	}
	return strings.Join(gaps, "; ")
}
