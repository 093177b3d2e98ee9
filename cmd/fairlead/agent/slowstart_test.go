package agent

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
)

func TestStartOutlastsSlowDisk(t *testing.T) {
	timeout := connect.NewError(connect.CodeDeadlineExceeded, errors.New("too late"))
	for _, c := range []struct {
		stall     time.Duration
		err, want error
	}{
		{3 * time.Minute, timeout, nil},
		{3 * time.Minute, context.DeadlineExceeded, nil},
		{time.Hour, timeout, timeout},
		{time.Minute, io.EOF, io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := outlastSlowDisk(t.Context(), func(context.Context) error {
				if time.Since(began) >= c.stall {
					return nil
				}
				time.Sleep(10 * time.Second)
				return c.err
			})
			if !errors.Is(err, c.want) {
				t.Errorf("%v for %v: got %v, want %v", c.err, c.stall, err, c.want)
			}
		})
	}
}

func TestStartSurvivesALateCommit(t *testing.T) {
	conflict := errors.New("it already exists")
	for _, last := range []error{nil, conflict} {
		results := []error{context.DeadlineExceeded, conflict, last}
		err := outlastSlowDisk(t.Context(), func(context.Context) (err error) {
			err, results = results[0], results[1:]
			return err
		})
		if !errors.Is(err, last) {
			t.Errorf("got %v, want %v", err, last)
		}
	}
}
