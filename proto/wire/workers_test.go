package wire

import (
	"testing"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Only a cell whose jobs a dead worker holds calls it silent. The others still list it, or
// call it gone.
func TestASharedWorkerIsSilentIfAnyCellSaysSo(t *testing.T) {
	states := map[string]*pb.WorkerStatus{"connected": {}, "silent": {Silent: true}, "gone": {Gone: true}}
	for _, c := range []struct{ a, b, want string }{
		{"connected", "silent", "silent"},
		{"connected", "gone", "connected"},
		{"silent", "gone", "silent"},
		{"silent", "silent", "silent"},
		{"gone", "gone", "gone"},
	} {
		for _, order := range [][2]string{{c.a, c.b}, {c.b, c.a}} {
			var shared SharedWorkers
			shared.Add(states[order[0]])
			sum, _ := shared.Add(states[order[1]])

			want := states[c.want]
			if sum.GetSilent() != want.GetSilent() || sum.GetGone() != want.GetGone() {
				t.Errorf("%v add up to %v, want %s", order, sum, c.want)
			}
		}
	}
}
