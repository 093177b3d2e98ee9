package budget

import "github.com/fairlead/fairlead/cell"

// A job of a settled budget starts with an estimate, and its reported usage corrects that. An
// excess that takes more than a period to pay off is a debt: nothing starts until it is paid, or
// until an operator forgives it.

// debtPeriodsMax limits the periods for which an excess can stop a budget, so that one wrong report
// does not stop it forever.
const debtPeriodsMax = 10

// Correct changes the units of a job that started at the given time. An excess counts as if it
// started now. A shortfall, which is negative, is returned to the window and the pace.
func (m *Meter) Correct(began cell.Instant, units int64) {
	if units > 0 {
		m.spend(units)
		m.indebted = m.indebted || m.overdrawn()
		return
	}
	m.window.Return(m.now, began, m.limit.Per, -units)
	m.pace.refund(m.now, -units, m.share)
}

func (m *Meter) overdrawn() bool {
	return m.pace.clock > m.now.Add(m.limit.Per) || (m.settled && m.window.units >= 2*m.limit.Units)
}

// DebtUntil returns when a debt is paid off, or 0 if there is none.
func (m *Meter) DebtUntil() cell.Instant {
	if !m.indebted {
		return 0
	}
	until := max(m.stopped, m.Due(), m.window.below(max(0, m.share-1), m.limit.Per))
	if until <= m.now {
		return 0
	}
	return until
}

// Forgive ends a debt. The window contains the excess, so the meter starts a new period.
func (m *Meter) Forgive() {
	m.window, m.stopped, m.indebted = Window{}, 0, false
	m.pace.clock = m.now
}

// StoppedUntil returns the end of a debt that the window does not show, or 0 if there is none.
func (m *Meter) StoppedUntil() cell.Instant {
	until := m.stopped
	if m.pace.clock > m.now.Add(m.limit.Per) {
		until = max(until, m.pace.clock)
	}
	if until <= m.now {
		return 0
	}
	return until
}

// Restore sets the starts of the last period and the result of [Meter.StoppedUntil], for a new
// leader.
func (m *Meter) Restore(starts []Start, stoppedUntil cell.Instant) {
	m.window = NewWindow(starts)
	m.stopped = m.storedDebt(stoppedUntil)
	m.indebted = m.stopped > m.now || m.overdrawn()
}
