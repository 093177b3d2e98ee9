package gateway

import (
	"crypto/sha256"
	"sync"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

// activityRowsMax limits each list of a report. Further used keys wait for the next report, and
// further submitters and rejections are not counted. Platform keys are exempt, so that tenants and
// strangers cannot hide them. The control plane limits their number.
const activityRowsMax = 1000

// KeyActivity counts the uses and rejections of API keys in memory, until they are reported to the
// control plane. The zero value is ready to use, and is safe for concurrent use.
//
// A gateway knows only the valid keys. It reports an invalid secret by its hash, which the control
// plane recognizes only if the caller had the whole secret of an expired or revoked key.
type KeyActivity struct {
	mu         sync.Mutex
	used       map[string]keyUse // by id
	submitters map[string]string // from a tenant to the id of a key
	rejections map[keyRejection]int64
	ended      map[[sha256.Size]byte]bool // the hashes that the control plane has recognized
}

type keyUse struct{ ofPlatform, byWorker bool }

// keyRejection has the id of a valid key, or else the hash of an invalid one.
type keyRejection struct {
	key   string
	hash  [sha256.Size]byte
	scope pb.Scope
}

// KeyActivity returns the gateway's counts.
func (g *Gateway) KeyActivity() *KeyActivity { return &g.keyActivity }

// purposeOf returns the scope of a procedure that only producers or only workers call.
func purposeOf(proc wire.Procedure) pb.Scope {
	switch {
	case proc.Scope == cell.PermissionWork:
		return pb.Scope_SCOPE_WORK
	case proc.Scope == cell.PermissionSubmit && proc.OrScope != cell.PermissionWork:
		return pb.Scope_SCOPE_SUBMIT
	default:
		return pb.Scope_SCOPE_UNSPECIFIED
	}
}

// noteValid records a call with a valid API key, before the caller acts for a named tenant.
func (a *KeyActivity) noteValid(proc wire.Procedure, c cell.Caller, hasScope bool) {
	purpose, ofPlatform := purposeOf(proc), c.Tenant == "" && c.Organization == ""
	a.mu.Lock()
	defer a.mu.Unlock()

	byWorker := a.used[c.Key].byWorker || (hasScope && purpose == pb.Scope_SCOPE_WORK)
	put(&a.used, c.Key, keyUse{ofPlatform, byWorker})

	// Commands and the console try the other procedures to learn what a key may see.
	if !hasScope && purpose != pb.Scope_SCOPE_UNSPECIFIED {
		a.countLocked(keyRejection{key: c.Key, scope: purpose}, ofPlatform)
	}
}

// noteAuthorized records a call that may act for its tenant.
func (a *KeyActivity) noteAuthorized(proc wire.Procedure, c cell.Caller) {
	if purposeOf(proc) != pb.Scope_SCOPE_SUBMIT || c.Tenant == "" {
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.submitters) < activityRowsMax {
		put(&a.submitters, string(c.Tenant), c.Key)
	}
}

// noteInvalid records a call whose API key is unknown, revoked or expired.
func (a *KeyActivity) noteInvalid(proc wire.Procedure, hash [sha256.Size]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.countLocked(keyRejection{hash: hash, scope: purposeOf(proc)}, a.ended[hash])
}

func (a *KeyActivity) countLocked(r keyRejection, exempt bool) {
	if n := a.rejections[r]; exempt || n > 0 || len(a.rejections) < activityRowsMax {
		put(&a.rejections, r, n+1)
	}
}

// Report returns the activity since the last report.
func (a *KeyActivity) Report() *pb.GatewayReport {
	a.mu.Lock()
	defer a.mu.Unlock()

	report := &pb.GatewayReport{Submitters: a.submitters}
	for r, n := range a.rejections {
		row := &pb.KeyRejections{Key: r.key, Scope: r.scope, Count: n}
		if r.key == "" {
			row.Hash = r.hash[:]
		}
		report.Rejections = append(report.Rejections, row)
	}
	a.submitters, a.rejections = nil, nil

	for id, use := range a.used {
		if !use.ofPlatform && len(report.UsedKeys) >= activityRowsMax {
			continue
		}

		delete(a.used, id)
		report.UsedKeys = append(report.UsedKeys, id)
		if use.byWorker {
			report.WorkerKeys = append(report.WorkerKeys, id)
		}
	}
	return report
}

// Recognize takes the control plane's answer to a report: the hashes of expired and revoked keys.
// Their rejections are counted even if a stranger fills the next report with invented keys.
func (a *KeyActivity) Recognize(hashes [][]byte) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.ended = nil
	for _, hash := range hashes {
		if len(hash) == sha256.Size {
			put(&a.ended, [sha256.Size]byte(hash), true)
		}
	}
}

// put sets an entry of a map that may be nil.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}
