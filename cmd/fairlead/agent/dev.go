package agent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"

	"github.com/fairlead/fairlead/cell/crypt"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/mounts"
	"github.com/fairlead/fairlead/cmd/fairlead/config"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/dump"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/consensus"
	"github.com/fairlead/fairlead/control/controlserver"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/signin"
)

// Agent is the process of fairlead dev, which has every role. Its gateway and its control plane
// call the other roles directly, without a forwarder or TLS. Close stops it.
type Agent struct {
	*process

	creds config.Credentials
}

// Start opens the state directory, replays its logs, and returns once the API is being served. The
// error wraps consensus.ErrLocked if another process holds the directory, and consensus.ErrCorrupt
// if its contents are damaged.
func Start(ctx context.Context, cfg Config) (*Agent, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a, err := newAgent(cfg, DevName)
	if err != nil {
		return nil, err
	}

	err = a.start(ctx, func(ctx context.Context) (http.Handler, *tls.Config, error) {
		if err := a.startRoles(ctx); err != nil {
			return nil, nil, err
		}
		return health(a.healthy).handler(a.gateway.site), nil, nil
	})
	if err != nil {
		return nil, errors.Join(err, a.Close())
	}
	return a, nil
}

func newAgent(cfg Config, role string) (*Agent, error) {
	p, err := newProcess(cfg, role)
	return &Agent{process: p}, err
}

func (a *Agent) startRoles(ctx context.Context) (err error) {
	if err := a.openRoles(ctx); err != nil {
		return err
	}

	// The port opens only now, because it could not answer during the replay.
	if err := a.listen(ctx, a.settings.Listen); err != nil {
		return err
	}
	if a.creds, err = a.bootstrap(ctx, "http://"+a.listener.Addr().String()); err != nil {
		return err
	}

	admin, _ := a.creds.Key("admin")
	return a.startGateway(ctx, signin.Config{
		Cluster: a.creds.Addr, URL: a.creds.Addr,
		// Sessions are sealed with the admin key so that they survive a restart.
		Secrets: func() [][]byte { return [][]byte{[]byte(admin.Secret)} },
	})
}

// openRoles replays the logs of the cell and the control plane, and makes both lead.
func (a *Agent) openRoles(ctx context.Context) error {
	keys, err := readMasterKeys(ctx, a.settings.Encryption, a.logger)
	if err != nil {
		return err
	}
	a.cell, err = newCell(ctx, a.process, cellOptions{
		name: cellName, log: a.localLog(cellName, localCellID, "cell", cellName), keys: keys,
		level: command.FeatureLevelMax(), localCallbacks: a.role == DevName,
	})
	if err != nil {
		return fmt.Errorf("the cell's log: %w", err)
	}

	// The logs are replayed concurrently. The control plane's is opened, and so written to, only
	// after the cell's files have been verified.
	var replay sync.WaitGroup
	var errControl error
	replay.Go(func() { errControl = a.openControl(ctx, keys) })
	err = a.leadCell(ctx)
	replay.Wait()
	if err = cmp.Or(err, errControl); err != nil {
		return err
	}
	if err := outlastSlowDisk(ctx, a.control.server.ConfigureCells); err != nil {
		return err
	}
	if err := outlastSlowDisk(ctx, a.control.server.CloseDeleted); err != nil {
		// A server with a full disk must still start, so that an operator can free space.
		a.logger.WarnContext(ctx, "cannot erase a deleted tenant; retrying", "error", err)
	}
	a.control.run(ctx)
	return nil
}

// localLog configures a log with one voter. Both dir and id are stored, so they must not change.
func (a *Agent) localLog(dir, id string, logAttrs ...any) logConfig {
	cfg := consensus.DefaultConfig(filepath.Join(a.dir, dir), id)
	cfg.Logger = a.logger.With(logAttrs...)
	return logConfig{Config: cfg}
}

// leadCell waits until the cell's log is replayed, and then makes the cell lead.
func (a *Agent) leadCell(ctx context.Context) error {
	if err := a.cell.log.current().Ready(ctx); err != nil {
		return fmt.Errorf("the cell's log: %w", err)
	}
	// If no data key at all is readable, the process was started with the wrong master keys.
	keys, err := a.cell.server.CheckDataKeys(ctx)
	if err != nil || (keys.Readable == 0 && keys.Err != nil) {
		return errors.Join(err, keys.Err)
	}
	return a.cell.server.Lead(a.cell.log)
}

// openControl constructs the control plane and waits until its log is replayed.
func (a *Agent) openControl(ctx context.Context, keys *crypt.Ring) (err error) {
	cfg := controlserver.Config{OnlyCell: cellName, Dialer: localDialer{a.process}}
	cfg.SaveLocal, cfg.Backup.Files = a.saveLog, a.readIdentity
	cfg.LocalHours = a.cell
	cfg.Development = a.role != ServerName
	if a.role == ServerName {
		cfg.ClusterID = identity.NewClusterID() // used only if the log has none yet
	}

	for i, b := range a.settings.Leader.Sched.Bulkheads {
		cfg.Capacity[i] = b.Capacity
	}

	log := a.localLog(controlLogDir, localControlID, "role", "control")
	if a.control, err = newControl(a.process, log, keys, cfg); err != nil {
		return err
	}
	if err := a.control.log.current().Ready(ctx); err != nil {
		return fmt.Errorf("the control plane's log: %w", err)
	}
	return nil
}

func (a *Agent) startGateway(ctx context.Context, signIn signin.Config) (err error) {
	control, own := a.control.server, a.settings.Dump
	a.gateway, err = newGateway(ctx, a.process, gatewayOptions{
		keys: control, tenants: control, audit: control, health: a.healthy,
		services: append(mounts.Cell(a.cell.server),
			mounts.Control(control, control.Registry(), a.settings.Price)...),
		calls:   a.admission.services(a.cell.server),
		cells:   func() []string { return []string{cellName} },
		dumpers: func() dumpers { return dumpers{a.role: cmp.Or(own, &dump.Process{}).Dump} },
		signIn:  signIn,
	})
	if err != nil {
		return err
	}

	a.gateway.reporting.start(ctx, a.reportGateway)
	return nil
}

// MetricsURL returns the URL of the metrics, or "" if they are not served.
func (a *Agent) MetricsURL() string { return a.monitor.metricsURL }

// Addr returns the API's base URL.
func (a *Agent) Addr() string { return a.creds.Addr }

// Credentials returns the state directory's API keys, including their secrets.
func (a *Agent) Credentials() config.Credentials { return a.creds }

// Wait returns nil when ctx ends, or an error if the API server stops first.
func (a *Agent) Wait(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case err := <-a.served:
		return a.serveFailed(err)
	}
}

// Close answers the open requests and stops the process. Acknowledged changes are durable whether
// or not it is called.
func (a *Agent) Close() error { return a.close() }
