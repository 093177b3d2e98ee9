package leader

import "github.com/fairlead/fairlead/cell"

// Level returns the feature level. A fact or field is logged only from the level that introduced
// it.
func (l *Leader) Level() int { return l.cfg.Level }

// RaiseLevel enables the features up to level. The level never falls, because entries that use them
// stay in the log.
func (l *Leader) RaiseLevel(level int) {
	l.cfg.Level = max(l.cfg.Level, level)
	l.sched.Budgets().FixUnits(l.cfg.Level < cell.Level6)
}
