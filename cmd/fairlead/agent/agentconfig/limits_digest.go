package agentconfig

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
)

// Digest is equal for two cells that apply the same limits and defaults to a tenant's jobs,
// webhooks and schedules. It leaves out the limits that depend on a cell's size.
func (l Limits) Digest() string {
	jobs, links := l.Jobs, l.Links
	jobs.SessionsMax, jobs.EntriesAheadMax, links.CallbackPostsMax = 0, 0, 0
	links.CallbackAllowNetworks = slices.Sorted(slices.Values(links.CallbackAllowNetworks))
	links.CallbackDenyNetworks = slices.Sorted(slices.Values(links.CallbackDenyNetworks))

	sum := sha256.Sum256(fmt.Appendln(nil, jobs, links, l.Schedule, l.Capacity.KeyWindow))
	return hex.EncodeToString(sum[:8])
}
