package gossip

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
)

// Each agent advertises its keys, with its encryption key first. No agent therefore encrypts with a
// key that another lacks, or drops a key that another uses, in whatever order their key files
// change.

// fingerprint identifies a key without revealing it.
type fingerprint [4]byte

// fingerprintsMax limits the fingerprints that an agent advertises. A rotation needs only two.
const fingerprintsMax = 4

// keyQuiet is how long a key must be unused before it is dropped, which lets metadata propagate.
const keyQuiet = 30 * time.Second

func fingerprintOf(key []byte) (p fingerprint) {
	sum := sha256.Sum256(append([]byte("fairlead gossip key "), key...))
	copy(p[:], sum[:])
	return p
}

func fingerprintsOf(keys [][]byte) []fingerprint {
	var out []fingerprint
	for _, k := range keys {
		out = append(out, fingerprintOf(k))
	}
	return out
}

// peerKeys holds the keys that an agent advertises. If there are none, it may use any.
type peerKeys struct {
	agent string
	keys  []fingerprint
}

// nextKeys plans one step of a rotation from the keys in has to those in wanted; the first of each
// is the encryption key. It returns the key to encrypt with, the keys that are no longer needed,
// and the agents that still lack the new key.
func nextKeys(
	has, wanted []fingerprint, others []peerKeys,
) (use fingerprint, unused []fingerprint, lacking []string) {
	for _, keys := range others {
		if !slices.Contains(keys.keys, wanted[0]) {
			lacking = append(lacking, keys.agent)
		}
	}

	use = has[0]
	if len(lacking) == 0 {
		use = wanted[0]
	}

	for _, k := range has {
		used := slices.ContainsFunc(others, func(keys peerKeys) bool {
			return len(keys.keys) == 0 || keys.keys[0] == k
		})
		if k != use && !used && !slices.Contains(wanted, k) {
			unused = append(unused, k)
		}
	}
	return use, unused, lacking
}

// Rotate sets this agent's keys. The first becomes the encryption key once every live agent has it,
// and old keys are dropped once no agent encrypts with them. Agents can therefore be updated in any
// order without interruption. Rotate returns an error and changes nothing if there is no key or one
// has an invalid length.
func (g *Gossip) Rotate(keys [][]byte) error {
	if len(keys) == 0 {
		return cell.Invalidf("gossip keys", "give at least one, of 32 bytes", "are missing")
	}
	if err := checkKeys(keys); err != nil {
		return err
	}

	for _, k := range keys {
		if err := g.ring.AddKey(k); err != nil {
			return fmt.Errorf("gossip keys: %w", err)
		}
	}

	g.mu.Lock()
	g.wanted = slices.Clone(keys)
	g.mu.Unlock()

	select {
	case g.rotated <- struct{}{}:
	default: // a signal is already pending
	}
	return nil
}

// advanceRotation advances a key rotation. Only it and join, both called from run, switch or
// drop keys.
func (g *Gossip) advanceRotation(now time.Time) {
	g.mu.Lock()
	wantedKeys := g.wanted
	g.mu.Unlock()
	ring := slices.Clone(g.ring.GetKeys()) // removing one shifts what GetKeys returned
	has, wanted := fingerprintsOf(ring), fingerprintsOf(wantedKeys)
	use, unused, lacking := nextKeys(has, wanted, g.othersKeys())
	if text := strings.Join(lacking, ", "); use != wanted[0] && text != g.lacking {
		g.lacking = text
		g.log.Info("gossip keeps using its old key until every agent has the new one",
			"lacking", text)
	}

	if use != has[0] {
		g.lacking = ""
		if err := g.ring.UseKey(ring[slices.Index(has, use)]); err != nil {
			g.log.Error("cannot switch gossip to its new key", "error", err)
			return
		}
		g.log.Info("gossip is using its new key")
	}

	for i, k := range has {
		if !slices.Contains(unused, k) {
			delete(g.unused, k)
			continue
		}

		since, ok := g.unused[k]
		if !ok {
			g.unused[k] = now
		} else if now.Sub(since) >= keyQuiet {
			delete(g.unused, k)
			if err := g.ring.RemoveKey(ring[i]); err != nil {
				g.log.Error("cannot remove an old gossip key", "error", err)
				continue
			}
			g.log.Info("gossip removed an old key that is no longer used")
		}
	}
	g.broadcastKeys()
}

// othersKeys returns the keys of the other agents that are alive.
func (g *Gossip) othersKeys() []peerKeys {
	g.mu.Lock()
	defer g.mu.Unlock()
	var out []peerKeys
	for _, e := range g.members { // order-free: they are sorted below
		if e.State == StateAlive && e.Name != g.cfg.Name {
			out = append(out, peerKeys{agent: e.Name, keys: e.keys})
		}
	}
	slices.SortFunc(out, func(a, b peerKeys) int { return strings.Compare(a.agent, b.agent) })
	return out
}

// broadcastKeys broadcasts the current fingerprints if they have changed.
func (g *Gossip) broadcastKeys() {
	keys := fingerprintsOf(g.ring.GetKeys())
	g.mu.Lock()
	changed := !slices.Equal(keys, g.self.keys)
	g.self.keys = keys
	g.mu.Unlock()
	if changed {
		g.update()
	}
}

// join contacts a seed. An agent without peers does not know which keys the others have, so it
// tries each one.
func (g *Gossip) join(addresses []string, alone bool) error {
	_, err := g.list.Join(addresses)
	if err == nil || !alone {
		return err
	}

	first := slices.Clone(g.ring.GetKeys())
	for _, k := range first[1:] {
		if useErr := g.ring.UseKey(k); useErr != nil {
			return useErr
		}
		if _, err = g.list.Join(addresses); err == nil {
			return nil
		}
	}
	return errors.Join(err, g.ring.UseKey(first[0]))
}
