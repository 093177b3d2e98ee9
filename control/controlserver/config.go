package controlserver

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"time"
	"uuid"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/control/backup"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/reconcile"
	"github.com/fairlead/fairlead/migrate"
	"github.com/fairlead/fairlead/placement/fleet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// Config configures a Server. Dialer is required, and so is ClusterID unless OnlyCell is set.
type Config struct {
	// Now is the clock for timestamps in commands and for key expiry. The default is [time.Now].
	Now func() time.Time
	// Log is the server's logger. The default is [slog.Default].
	Log *slog.Logger
	// Capacity limits the total reservations of each class, by Class.Index, and must match the
	// cell's. 0 means no limit. It is used with OnlyCell; in a cluster, placement checks capacity.
	Capacity [2]cell.Rate

	// Name is this agent's name. ClusterID is the id in every agent's certificate.
	Name      command.AgentName
	ClusterID string
	// Caller returns the owner of a request's API key, for the audit log. Without one, the actor is
	// "local".
	Caller func(context.Context) (cell.Caller, bool)
	// Peer returns the agent whose certificate a request used. If it is nil, all calls that are
	// reserved for agents are rejected.
	Peer func(context.Context) (Peer, bool)

	// Group is the log's Raft group. It is nil for a log with one replica that always leads.
	Group Group
	// StalledWrite returns how long a write to the log has been stalled, or 0. It may be nil.
	StalledWrite func() time.Duration
	// FullVoters returns the control agents whose disks are nearly full. It may be nil.
	FullVoters func() []string
	// Replicas is the intended number of voters. Removing a voter must not leave fewer. The default
	// is 1.
	Replicas int
	// Dialer reaches cells and replicas. It is required.
	Dialer Dialer

	// MasterKeys wraps the tenants' data keys. If it is nil, tenants get none.
	MasterKeys MasterKeys
	// Certifier signs agents' certificates. It is nil on an agent without the CA's key.
	Certifier Certifier
	// Reissue renews holder's certificate for the identity as. It also returns the CA's key if a
	// standby becomes a control agent. It is set together with Certifier.
	Reissue func(old []byte, holder, as Peer) (cert, caKey []byte, err error)

	// GossipKeys returns the gossip encryption keys for joining agents. It may be nil.
	GossipKeys func() [][]byte
	// Members returns the agents as seen by gossip. It may be nil.
	Members func() []*pb.Member
	// Running reports whether an agent's process answers a ping. It may be nil.
	Running func(name string) bool

	// Reconcile configures the leader's decisions. The default is [reconcile.DefaultConfig].
	Reconcile *reconcile.Config
	// Fleet configures the assignment of floating workers. The default is [fleet.DefaultConfig].
	Fleet fleet.Config
	// Drive drives the live migrations until ctx ends, which happens when this replica stops
	// leading. If it is nil, migrations are declared but never advance.
	Drive func(ctx context.Context, moves *Moves) error
	// Migrate holds the driver's settings, for migration plans. Zero fields have their defaults.
	Migrate migrate.Config
	// Seen interprets a cell's report on a tenant's lanes, for migration plans. If it is nil, every
	// plan reports that the cells do not respond.
	Seen func(*pb.GetLanesResponse) migrate.CellSeen

	// OnlyCell names the cell of a process that runs the control plane and one cell together, as
	// fairlead dev does. It is empty in a cluster.
	OnlyCell cell.ID
	// FirstUse configures the creation of tenants by their first submission. It is off by default.
	FirstUse FirstUse
	// Policy holds the objects of the policy file, which a cluster's leader applies once.
	Policy []policy.Object

	// Archive keeps copies of the cells' hourly records. If it is nil, reports ask the cells alone.
	Archive Archive
	// LocalHours has the records of the only cell. It is required with Archive and OnlyCell.
	LocalHours HourSource
	// Backup configures backups. None are scheduled by default.
	Backup backup.Config
	// Development is set by fairlead dev, which needs no backups.
	Development bool
	// SaveLocal saves the log of the only cell, or of the control plane if id is empty. A process
	// with OnlyCell needs it for backups and snapshots.
	SaveLocal func(ctx context.Context, id cell.ID, w io.Writer) error
}

func (c Config) withDefaults() Config {
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Caller == nil {
		c.Caller = func(context.Context) (cell.Caller, bool) { return cell.Caller{}, false }
	}

	c.Log = cmp.Or(c.Log, slog.Default())
	c.Reconcile = cmp.Or(c.Reconcile, new(reconcile.DefaultConfig()))
	c.Fleet = cmp.Or(c.Fleet, fleet.DefaultConfig())
	c.Replicas = max(1, c.Replicas)
	c.FirstUse.Rate = cmp.Or(c.FirstUse.Rate, FirstUseRateDefault)
	c.ClusterID = cmp.Or(c.ClusterID, "dev-"+uuid.New().String())
	return c
}
