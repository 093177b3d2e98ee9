package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/command"
	"github.com/fairlead/fairlead/control/identity"
	"github.com/fairlead/fairlead/dataplane/gateway"
)

// levelFile stores the cluster's feature level in a cell agent's state directory, so that the cell
// keeps its level while the control plane is down.
const levelFile = "feature-level"

// An agent that awaits an upgrade logs upgradeAdvice and hands over every levelReminder.
const (
	levelReminder = 15 * time.Second
	upgradeAdvice = "the feature level is below this release's minimum: start the control plane and " +
		"all other voters on this release"
)

// readLevel returns the stored feature level, or the first level if none is stored.
func readLevel(dir string) (int, error) {
	path := filepath.Join(dir, levelFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return command.FeatureLevelFirst, nil
	}
	if err != nil {
		return 0, fmt.Errorf("the feature level: %w", err)
	}

	level, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || level < command.FeatureLevelFirst {
		return 0, fmt.Errorf("%s contains %.40q, which is not a feature level: delete the file, "+
			"and the agent will ask the control plane again", path, text)
	}
	return level, checkLevel(level)
}

// checkLevel rejects a level that this release does not support, because it would misread the
// cell's log.
func checkLevel(level int) error {
	if most := command.FeatureLevelMax(); level > most {
		return fmt.Errorf("the cluster's feature level is %d, but this release supports at most "+
			"%d: run a later release", level, most)
	}
	return nil
}

// learnLevel adopts the cluster's feature level. It stores the level first, so that the level of
// data already written is never forgotten.
func (h *cellHost) learnLevel(level int) {
	if level <= h.server.Level() {
		return
	}

	if err := checkLevel(level); err != nil {
		h.node.logger.Error("feature level is higher than this release supports; upgrade this "+
			"agent", "error", err)
		return
	}

	path := filepath.Join(h.node.cfg.Agent.Dir, levelFile)
	if err := identity.WritePublic(path, []byte(strconv.Itoa(level)+"\n")); err != nil {
		h.node.logger.Error("cannot store the feature level; it stays unchanged",
			"feature_level", level, "error", err)
		return
	}

	h.server.RaiseLevel(level)
	h.node.logger.Info("feature level raised", "feature_level", level)
	select {
	case h.levelRaised <- struct{}{}:
	default:
	}
}

// hasLevel reports whether the cell may serve. Below [cell.LevelMin], a replica of an outdated
// release may still follow its log.
func (h *cellHost) hasLevel() bool { return h.server.Level() >= cell.LevelMin }

// awaitLevel returns when the cell may serve, or when ctx ends.
func (h *cellHost) awaitLevel(ctx context.Context) {
	remind := time.NewTicker(levelReminder)
	defer remind.Stop()

	for !h.hasLevel() {
		select {
		case <-h.levelRaised:
		case <-ctx.Done():
			return
		case <-remind.C:
			if h.awaitsUpgrade() {
				h.node.logger.Warn(upgradeAdvice, "feature_level", h.server.Level())
			}
			if leads, _ := h.logLeadership(); leads {
				h.transferLeadership(ctx) // a replica of the last release could serve
			}
		}
	}
}

// upgradeWaiter is a roleHost with a log, which may be stored at a level below the minimum.
type upgradeWaiter interface{ awaitsUpgrade() bool }

// An agent without a log only waits for its cell to be formed.
func (h *cellHost) awaitsUpgrade() bool { return !h.hasLevel() && h.log.formed() }

func (h *controlHost) awaitsUpgrade() bool { return h.server.AwaitsUpgrade() }

// withUpgradeAdvice makes the health check of an agent that awaits an upgrade say so.
func (n *node) withUpgradeAdvice(next http.Handler) http.Handler {
	return withPath(gateway.PathHealth, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h, ok := n.host.(upgradeWaiter); ok && h.awaitsUpgrade() {
			http.Error(w, upgradeAdvice, http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	}), next)
}
