// Package copies decides which copies of the cells' hourly records a report adds up, and which
// hours are lost. Start with [Best] and [Missing].
//
// It has no storage. Every replica of a cell records each hour, so an hour has many copies, and
// they differ after a replica was replaced. A copy states the range of time whose events it counts.
// Only copies whose ranges do not overlap are added up, so no event counts twice, however often and
// in whatever order the copies arrive.
package copies

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/history/costing"
)

// settleTime is how long after its end an hour is closed. By then every replica has saved it.
const settleTime = 5 * time.Minute

// Copy describes one replica's record of an hour at one moment. Its name holds all fields, so that
// copies can be compared without reading them.
type Copy struct {
	Cell cell.ID
	Hour cell.Instant
	// Begin and End bound the times of the events that it counts. End may be long after the hour,
	// because an attempt is counted when it ends.
	Begin, End cell.Instant
	Jobs       int64
	Used       costing.SlotTime
	// Recorded is the time for which jobs and slots are known, and Down the time in which the replica
	// knows that the cell had no leader.
	Recorded, Down time.Duration
	// DownSince is the start of an outage that began before the hour and ended in it, or 0.
	DownSince cell.Instant
	// Shared is set if the cell is known to have had only shared workers.
	Shared bool
	// Opens is set if the cell's log began in this hour.
	Opens bool
	// Legacy is set if some of it was stored without a record of outages.
	Legacy bool
	// Evicted marks a placeholder without content, for records that exceed the archive's limit or
	// have not been copied yet.
	Evicted bool
}

// Listing is what one agent has to offer.
type Listing struct {
	Copies []Copy
	// The other fields are the settings of a cell's agent.
	Retention time.Duration
	ByUnit    bool // cost is counted in another unit than slot time
	Disabled  bool // it keeps no records
}

// Closed reports whether the copy's hour is over. Only a long attempt can still add to it.
func (c Copy) Closed(now cell.Instant) bool { return now.Sub(c.Hour) > time.Hour+settleTime }

// A name has the hour, the numbers, the flags and the cell, separated by hyphens. Names are stored.
const (
	hourLayout  = "20060102T15"
	numberBase  = 36
	flagLetters = "sole"
	nameFields  = 10
)

func (c *Copy) numbers() [7]*int64 {
	return [...]*int64{
		(*int64)(&c.Begin), (*int64)(&c.End), &c.Jobs, (*int64)(&c.Used),
		(*int64)(&c.Recorded), (*int64)(&c.Down), (*int64)(&c.DownSince),
	}
}

func (c *Copy) flags() [len(flagLetters)]*bool {
	return [...]*bool{&c.Shared, &c.Opens, &c.Legacy, &c.Evicted}
}

// Name returns the copy's name on disk, in backups and between agents. It is one element of a path.
func (c Copy) Name() string {
	name := append(c.Hour.Time().UTC().AppendFormat(nil, hourLayout), '-')
	for _, n := range c.numbers() {
		name = append(strconv.AppendUint(name, uint64(*n), numberBase), '-')
	}

	for i, set := range c.flags() {
		if *set {
			name = append(name, flagLetters[i])
		}
	}
	name = append(name, '-')

	for _, b := range []byte(c.Cell) {
		if strings.IndexByte(plainBytes, b) >= 0 {
			name = append(name, b)
		} else {
			name = fmt.Appendf(name, "%%%02X", b)
		}
	}
	return string(name)
}

// plainBytes need no escape in a file name or an object key.
const plainBytes = "abcdefghijklmnopqrstuvwxyz-0123456789._ABCDEFGHIJKLMNOPQRSTUVWXYZ"

// Parse is the inverse of [Copy.Name].
func Parse(name string) (c Copy, ok bool) {
	fields := strings.SplitN(name, "-", nameFields)
	if len(fields) != nameFields {
		return Copy{}, false
	}

	// A field that does not parse fails the comparison at the end.
	hour, _ := time.Parse(hourLayout, fields[0])
	c.Hour = cell.InstantOf(hour)
	for i, n := range c.numbers() {
		value, _ := strconv.ParseUint(fields[1+i], numberBase, 64)
		*n = int64(value)
	}
	for i, set := range c.flags() {
		*set = strings.IndexByte(fields[nameFields-2], flagLetters[i]) >= 0
	}
	c.Cell = cell.ID(unescape(fields[nameFields-1]))

	return c, c.Cell != "" && c.Name() == name
}

func unescape(text string) string {
	pieces := strings.Split(text, "%")
	for i, piece := range pieces {
		if i > 0 && len(piece) >= 2 {
			b, _ := strconv.ParseUint(piece[:2], 16, 8)
			pieces[i] = string([]byte{byte(b)}) + piece[2:]
		}
	}
	return strings.Join(pieces, "")
}
