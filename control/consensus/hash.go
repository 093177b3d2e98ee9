package consensus

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"

	"github.com/hashicorp/raft"
)

const (
	// hashMagic begins a checkpoint entry, and a snapshot that has a hash before its state.
	hashMagic = "\x00FLHASH1"
	// checkpointsKept limits how far one replica can lag behind another and still be compared. It
	// is part of the snapshot format.
	checkpointsKept = 8
	// hashPrime is that of 64-bit FNV. It is odd, so two sums that differ stay different.
	hashPrime = 0x100000001b3
)

// logHash is a running hash of the applied entries. It begins at the log's first checkpoint entry,
// and again at the first one after a restore, so it depends on nothing but the log.
type logHash struct {
	Sum         uint64
	Checkpoints [checkpointsKept]checkpoint // newest first
}

// checkpoint is the hash at a checkpoint entry. The entry has a random ID, because a restore or a
// quorum recovery can give one index to different entries.
type checkpoint struct{ ID, Sum uint64 }

func newCheckpointEntry() []byte {
	return binary.LittleEndian.AppendUint64([]byte(hashMagic), rand.Uint64()|1) // 0 means none
}

func (h *logHash) started() bool { return h.Checkpoints[0].ID != 0 }

// checkpointed reports whether the last entry was a checkpoint.
func (h *logHash) checkpointed() bool { return h.started() && h.Checkpoints[0].Sum == h.Sum }

// add hashes an entry, and reports whether it is a checkpoint.
func (h *logHash) add(entry *raft.Log) (isCheckpoint bool) {
	id, isCheckpoint := bytes.CutPrefix(entry.Data, []byte(hashMagic))
	isCheckpoint = isCheckpoint && len(id) == 8
	if isCheckpoint || h.started() {
		h.Sum = (h.Sum ^ uint64(entrySum(entry))) * hashPrime
	}
	if isCheckpoint {
		copy(h.Checkpoints[1:], h.Checkpoints[:])
		h.Checkpoints[0] = checkpoint{binary.LittleEndian.Uint64(id), h.Sum}
	}
	return isCheckpoint
}

// contradicts reports whether the hashes differ at a checkpoint that both have.
func (h *logHash) contradicts(other logHash) bool {
	return slices.ContainsFunc(other.Checkpoints[:], h.differsAt)
}

func (h *logHash) differsAt(theirs checkpoint) bool {
	return slices.ContainsFunc(h.Checkpoints[:], func(mine checkpoint) bool {
		return mine.ID == theirs.ID && mine.Sum != theirs.Sum
	})
}

// agreement is the result of comparing a replica's hash with those of the other voters.
type agreement int

const (
	undisputed agreement = iota // no voter differs, or a majority agrees with this replica
	disputed                    // a voter differs, and neither side has a majority
	outvoted                    // a majority agrees on another hash
)

// compare judges h by the hashes of the other voters that responded.
func (h *logHash) compare(others []logHash, voters int) agreement {
	// One replica's word against another's decides nothing, even if it is the only voter.
	majority := max(voters/2+1, 2)
	witnesses := map[checkpoint]int{}
	for _, other := range others {
		for _, c := range other.Checkpoints {
			witnesses[c]++
		}
	}

	contested, confirmed := false, false
	for _, mine := range h.Checkpoints {
		for theirs, count := range witnesses {
			if theirs.ID != mine.ID || theirs.Sum == mine.Sum {
				continue
			}
			if count >= majority {
				return outvoted
			}
			contested = true
			confirmed = confirmed || witnesses[mine]+1 >= majority
		}
	}

	if contested && !confirmed {
		return disputed
	}
	return undisputed
}

// encode returns the bytes that precede the state in a snapshot. There are none before the first
// checkpoint.
func (h *logHash) encode() []byte {
	if !h.started() {
		return nil
	}
	encoded, _ := binary.Append([]byte(hashMagic), binary.LittleEndian, h) // its size is fixed
	return encoded
}

// readHash splits a snapshot into its hash and its state.
func readHash(snapshot io.Reader) (h logHash, state io.Reader, err error) {
	r := bufio.NewReader(snapshot)
	magic, err := r.Peek(len(hashMagic))
	if err != nil && !errors.Is(err, io.EOF) {
		return h, nil, err
	}
	if string(magic) != hashMagic {
		return h, r, nil
	}

	_, _ = r.Discard(len(hashMagic)) // it is buffered
	if err := binary.Read(r, binary.LittleEndian, &h); err != nil {
		return h, nil, fmt.Errorf("the snapshot's log hash: %w", err)
	}
	return h, r, nil
}
