package summary

import "github.com/fairlead/fairlead/proto/problem"

// adviseOnFloods suggests workers for an operation that is limited because of its backlog. They would
// not help if that backlog consists of retries or slow jobs, or if it waits beside idle workers.
func (c *conditions) adviseOnFloods() {
	for _, p := range c.all {
		if p.Kind != problem.OperationFloods {
			continue
		}

		used, slots := slotsFor(c.overview.Workers, p.Name)
		busy := used > 0 && 2*used >= slots
		retried := find(c.all, problem.FailingJobs, p.Name) != nil ||
			find(c.all, problem.Throttled, p.Name) != nil
		slow := find(c.all, problem.OperationHangs, p.Name) != nil
		if busy && !retried && !slow {
			p.Advice = "Add workers if this load lasts."
		}
	}
}
