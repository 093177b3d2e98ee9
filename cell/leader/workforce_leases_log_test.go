package leader

import (
	"testing"

	"github.com/fairlead/fairlead/cell/engine"
)

func TestLogsOfRunningAttemptsFollowTheMemoryLimit(t *testing.T) {
	const memory = 160 << 20
	table := &leaseTable{core: &core{cfg: Config{Capacity: Capacity{MemoryBytes: memory}}}}
	log := &engine.Log{Text: engine.Payload{Data: make([]byte, 16<<10)}}

	var leases []*lease
	held := 0
	for i := range 5 {
		lane := &laneState{}
		for range 2000 {
			le := &lease{laneState: lane}
			table.holdLog(le, log)
			leases = append(leases, le)
		}
		if lane.liveLogBytes == 0 {
			t.Errorf("lane %d holds no log", i)
		}
		held += lane.liveLogBytes
	}
	if held > memory/8 {
		t.Errorf("the logs take %d bytes, want at most %d", held, memory/8)
	}

	for _, le := range leases {
		table.holdLog(le, nil)
	}
	if table.liveLogBytes != 0 {
		t.Errorf("%d bytes are counted after the attempts have ended, want 0", table.liveLogBytes)
	}
}
