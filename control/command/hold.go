package command

import (
	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/control/internal/codec"
)

// HoldAll puts all tenants on hold, including later ones. An existing hold keeps its start time.
type HoldAll struct {
	Time cell.Instant
}

func (c HoldAll) at() cell.Instant { return c.Time }

func (c *HoldAll) fields(w *codec.Wire) { codec.Number(w, 1, &c.Time) }

func (c HoldAll) check() error { return checkTime(c.Time) }

func (c HoldAll) audit() (string, []string) { return "*", nil }

// ResumeAll lifts the hold of a [HoldAll], and those of all restores.
type ResumeAll HoldAll

func (c ResumeAll) at() cell.Instant { return c.Time }

func (c *ResumeAll) fields(w *codec.Wire)     { (*HoldAll)(c).fields(w) }
func (c ResumeAll) check() error              { return HoldAll(c).check() }
func (c ResumeAll) audit() (string, []string) { return HoldAll(c).audit() }
