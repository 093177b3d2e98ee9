package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
)

func TestOnlyAFewBusyCellsGetStreams(t *testing.T) {
	ls := &links{gateway: &client.Conn{}, cfg: newFakeGateway(t).client()}
	now := time.Now()
	streams := func(k *link, gap time.Duration) bool {
		for range 2 * busyReports {
			now = now.Add(gap)
			k.countReport(now)
		}
		return k.active.Load() != nil
	}
	if streams(ls.to("quiet"), 2*busyWithin/busyReports) {
		t.Error("a quiet cell got a stream")
	}

	var busy []*link
	for i := range cellStreamsMax + 1 {
		busy = append(busy, ls.to(fmt.Sprint("cell-", i)))
		if got := streams(busy[i], 0); got != (i < cellStreamsMax) {
			t.Errorf("busy cell %d has a stream: %v", i, got)
		}
	}
	if busy[0].closeIfQuiet(now) {
		t.Error("a busy cell lost its stream")
	}

	now = now.Add(busyFor)
	if !busy[0].closeIfQuiet(now) || !streams(busy[cellStreamsMax], 0) {
		t.Error("a quiet cell's stream did not pass to a busy one")
	}
}
