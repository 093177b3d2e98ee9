package resolver

import (
	"encoding/json"
	"net/netip"
	"os"
	"slices"
	"sync"

	"github.com/fairlead/fairlead/control/identity"
)

// hostsMax limits the stored answers. Beyond it, the least recently resolved host is dropped.
const hostsMax = 4096

type answer struct {
	Host string       `json:"host"`
	IPs  []netip.Addr `json:"ips"`
}

// answers holds the last DNS answer for each host, and mirrors them in a file.
type answers struct {
	path   string
	saving sync.Mutex // orders writes of the file, so that a slow disk delays no lookup

	mu   sync.Mutex
	list []answer // least recently resolved first
}

// readAnswers ignores a missing or damaged file, because DNS supplies its contents again.
func readAnswers(path string) *answers {
	a := &answers{path: path}
	text, err := os.ReadFile(path)
	if err != nil || json.Unmarshal(text, &a.list) != nil {
		a.list = nil
	}
	return a
}

// get returns a copy of the host's addresses.
func (a *answers) get(host string) []netip.Addr {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := a.indexLocked(host); i >= 0 {
		return slices.Clone(a.list[i].IPs)
	}
	return nil
}

// set records an answer, and reports whether it differs from the last in more than its order.
func (a *answers) set(host string, ips []netip.Addr) (changed bool) {
	ips = slices.SortedFunc(slices.Values(ips), netip.Addr.Compare)
	a.mu.Lock()
	defer a.mu.Unlock()

	changed = true
	if i := a.indexLocked(host); i >= 0 {
		changed = !slices.Equal(a.list[i].IPs, ips)
		a.list = slices.Delete(a.list, i, i+1)
	}

	a.list = append(a.list, answer{Host: host, IPs: ips})
	a.list = a.list[max(0, len(a.list)-hostsMax):]
	return changed
}

func (a *answers) indexLocked(host string) int {
	return slices.IndexFunc(a.list, func(x answer) bool { return x.Host == host })
}

func (a *answers) save() error {
	a.saving.Lock()
	defer a.saving.Unlock()

	a.mu.Lock()
	text, err := json.Marshal(a.list)
	a.mu.Unlock()
	if err != nil {
		return err
	}
	return identity.WritePublic(a.path, text)
}
