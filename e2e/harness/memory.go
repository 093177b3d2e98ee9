package harness

import (
	"fmt"
	"os"
	"strings"
)

// PeakMemory returns the process's peak resident memory in bytes, and whether it is available. It
// is only available on Linux.
func (p *Process) PeakMemory() (int64, bool) { return p.memory("VmHWM:") }

// Memory is like PeakMemory for the resident memory at present.
func (p *Process) Memory() (int64, bool) { return p.memory("VmRSS:") }

func (p *Process) memory(field string) (int64, bool) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID()))
	if err != nil {
		return 0, false
	}
	_, after, found := strings.Cut(string(text), field)
	var kib int64
	if _, err := fmt.Sscan(after, &kib); !found || err != nil {
		return 0, false
	}
	return kib << 10, true
}
