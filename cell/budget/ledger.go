package budget

import "github.com/fairlead/fairlead/cell"

// KeysMax and keyBytesMax limit the accounts of one tenant, and the total size of their names. A
// migration carries them in one record.
const KeysMax, keyBytesMax = 25_000, 1 << 20

// Account names a tenant's own usage of a budget. Key is empty unless the budget applies per key.
type Account struct {
	Budget cell.BudgetID
	Key    string
}

func (a Account) bytes() int { return len(a.Budget) + len(a.Key) }

// AccountOf returns the account that a job with the given key uses in a budget.
func AccountOf(b *cell.Budget, key string) Account {
	if b.Limit.Scope != cell.BudgetPerKey {
		key = ""
	}
	return Account{b.ID, key}
}

// Ledger holds a value for each of a tenant's accounts. Adding an account drops idle ones, in an
// order that depends only on the order of [Ledger.All]. The zero value is empty.
type Ledger[T any] struct {
	values map[Account]*T
	order  []Account
	bytes  int // of the names
}

// Get returns an account's value, or nil.
func (l *Ledger[T]) Get(a Account) *T { return l.values[a] }

// Len returns the number of accounts.
func (l *Ledger[T]) Len() int { return len(l.values) }

// All yields the accounts in the order in which they will be checked for idleness.
func (l *Ledger[T]) All(yield func(Account, *T) bool) {
	for _, a := range l.order {
		if !yield(a, l.values[a]) {
			return
		}
	}
}

// Open returns an account's value, adding a zero value if needed. Before it adds one, it checks two
// other accounts with idle, unless that is nil.
func (l *Ledger[T]) Open(a Account, idle func(Account, *T) bool) *T {
	if v := l.values[a]; v != nil {
		return v
	}
	if idle != nil {
		l.Sweep(2, idle)
	}
	l.bytes += a.bytes()
	if l.values == nil {
		l.values = map[Account]*T{}
	}
	l.values[a], l.order = new(T), append(l.order, a)
	return l.values[a]
}

// Full reports whether the caller must not open an account for another key.
func (l *Ledger[T]) Full() bool { return len(l.values) >= KeysMax || l.bytes >= keyBytesMax }

// Sweep checks the next n accounts, and drops the idle ones.
func (l *Ledger[T]) Sweep(n int, idle func(Account, *T) bool) {
	for ; n > 0 && len(l.order) > 0; n-- {
		first := l.order[0]
		l.order = l.order[1:]
		if idle(first, l.values[first]) {
			delete(l.values, first)
			l.bytes -= first.bytes()
		} else {
			l.order = append(l.order, first)
		}
	}
}
