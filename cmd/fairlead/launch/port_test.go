package launch

import "testing"

// Two pickers stand for two processes, of which neither listens on its ports yet.
func TestProcessesGetDifferentPorts(t *testing.T) {
	var pickers [2]portPicker
	given := map[int]bool{}
	for i := range 1000 {
		port, err := pickers[i%2].pick()
		if err != nil || given[port] || port < PortMin || port >= PortMax {
			t.Fatalf("pick %d is the port %d, with the error %v", i, port, err)
		}
		given[port] = true
	}
}
