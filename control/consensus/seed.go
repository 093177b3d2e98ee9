package consensus

import (
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft"
)

// Seed creates the directory of a group whose only voter is cfg.ID, with a snapshot that write
// supplies. The log continues after the entry that info names, with the given commands. If Seed
// fails, the caller must remove the directory.
func Seed(cfg Config, info SavedInfo, write func(io.Writer) error, commands ...[]byte) error {
	return withFiles(cfg, func(f *files) error {
		if !f.fresh {
			return fmt.Errorf("%s already holds a log", cfg.Dir)
		}
		if err := f.guard.SetUint64([]byte(keyCurrentTerm), info.Term); err != nil {
			return err
		}

		address, transport := raft.NewInmemTransport(raft.ServerAddress(cfg.ID))
		voters := raft.Configuration{Servers: []raft.Server{
			{Suffrage: raft.Voter, ID: raft.ServerID(cfg.ID), Address: address},
		}}
		sink, err := f.snapshots.Create(
			raft.SnapshotVersionMax, info.Index, info.Term, voters, 1, transport)
		if err != nil {
			return err
		}
		if err := write(sink); err != nil {
			return errors.Join(err, sink.Cancel())
		}
		if err := sink.Close(); err != nil || len(commands) == 0 {
			return err
		}

		var entries []*raft.Log
		index := info.Index
		for _, data := range commands {
			index++
			entries = append(entries,
				&raft.Log{Index: index, Term: info.Term, Type: raft.LogCommand, Data: data})
		}
		return f.guard.StoreLogs(entries)
	})
}
