package leader

import "time"

// Entries are small while tenants compete, because each call waits for the entry ahead of it. But an
// entry also takes a round trip to the followers, however small it is. Across zones, small entries
// would therefore save the others little time and cost a busy tenant most of its rate.
const (
	// Each roundTripPerScale of the round trip adds the limits of an entry once more. A tenant's
	// share of an entry takes about that long to process.
	roundTripPerScale = 600 * time.Microsecond
	// entryScaleMax makes a tenant's share as large as the entry of a tenant that is alone.
	entryScaleMax = 4
)

// SetRoundTrip tells the leader the network's round trip to a majority of the replicas, or 0 if it
// is unknown.
func (l *Leader) SetRoundTrip(d time.Duration) { l.turns.roundTrip = d }

// entryScale returns the factor for an entry's limits on bytes, grants and each tenant's shares.
func (l *Leader) entryScale() int {
	return int(min(1+l.turns.roundTrip/roundTripPerScale, entryScaleMax))
}

// grantsPerEntry returns the grants that fill an entry.
func (l *Leader) grantsPerEntry() int { return l.entryScale() * l.cfg.GrantsPerEntryMax }
