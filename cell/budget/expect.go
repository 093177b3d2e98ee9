package budget

import "github.com/fairlead/fairlead/cell"

// JobMeanName is like [MeanName] for the usage of a whole job. Quotas learn that mean, because they
// admit jobs, whereas budgets admit attempts.
func JobMeanName(op cell.Operation, r cell.Resource) cell.Operation {
	return MeanName(op, r) + "/job"
}

// Expectation describes a job's expected usage of a resource, in whole units.
type Expectation struct {
	// Declared is the amount that its submitter gave, or 0.
	Declared int64
	// Typical is the amount of its operation, or 0 if that is unknown.
	Typical int64
}

// Estimate returns the larger amount, so that under-declaring does not pay for long.
func (e Expectation) Estimate() int64 { return max(e.Declared, e.Typical) }

// Expect combines a job's declared resources, which may be nil, with its needs of the shares and
// the mean under [JobMeanName]. Until the mean has samples, the operation's units of a budget stand
// in for it.
func Expect(
	r cell.Resource, declared *cell.Resources, needs []Need, shares []Share, mean cell.Estimate,
) Expectation {
	e := Expectation{Declared: UnitsOf(declared, r)}
	for _, n := range needs {
		if counted, settled := shares[n.Index].Limit.Resource(); settled && counted == r {
			e.Declared, e.Typical = max(e.Declared, n.Declared), max(e.Typical, n.Default)
		}
	}

	if mean.Samples > 0 {
		e.Typical = (int64(mean.Mean) + MeanScale/2) / MeanScale
	}
	return e
}
