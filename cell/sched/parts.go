package sched

// assemble connects the parts of an empty scheduler. Each can reach only those built before it.
func assemble(co *core) *Scheduler {
	s := &Scheduler{core: co}

	s.store = &jobStore{core: co}
	s.rotations = &rotations{core: co}
	s.headroom = &headroomState{core: co, rotations: s.rotations}
	s.budgets = &budgetMeters{core: co, headroom: s.headroom}
	s.gates = &gatekeeper{core: co, store: s.store, budgets: s.budgets}
	s.stats = &waitStats{core: co, budgets: s.budgets}
	s.order = &jobOrder{
		core: co, rotations: s.rotations, budgets: s.budgets, gates: s.gates,
	}
	s.ranks = &ranker{
		core: co, rotations: s.rotations, headroom: s.headroom, stats: s.stats, order: s.order,
	}
	s.limiter = &limiter{
		core: co, rotations: s.rotations, headroom: s.headroom, ranks: s.ranks,
	}
	s.waitlists = &waitlists{
		core: co, rotations: s.rotations, budgets: s.budgets, gates: s.gates, stats: s.stats,
		order: s.order, ranks: s.ranks,
	}
	s.queues = &jobQueues{
		core: co, store: s.store, headroom: s.headroom, budgets: s.budgets, gates: s.gates,
		stats: s.stats, ranks: s.ranks, limiter: s.limiter, waitlists: s.waitlists,
	}
	s.upkeep = &upkeep{
		core: co, rotations: s.rotations, headroom: s.headroom, budgets: s.budgets,
		stats: s.stats, ranks: s.ranks, limiter: s.limiter, waitlists: s.waitlists,
		queues: s.queues,
	}
	s.yields = &yieldState{core: co, headroom: s.headroom, order: s.order}
	s.leasing = &leasing{
		core: co, headroom: s.headroom, budgets: s.budgets, gates: s.gates, stats: s.stats,
		order: s.order, ranks: s.ranks, limiter: s.limiter, waitlists: s.waitlists,
		queues: s.queues, upkeep: s.upkeep, yields: s.yields,
	}
	s.dispatcher = &dispatcher{
		core: co, rotations: s.rotations, headroom: s.headroom, budgets: s.budgets,
		gates: s.gates, stats: s.stats, order: s.order, ranks: s.ranks, limiter: s.limiter,
		waitlists: s.waitlists, queues: s.queues, upkeep: s.upkeep, yields: s.yields,
		leasing: s.leasing,
	}
	s.preemption = &preemption{
		core: co, order: s.order, waitlists: s.waitlists, leasing: s.leasing,
	}
	s.bidding = &bidding{
		core: co, rotations: s.rotations, headroom: s.headroom, waitlists: s.waitlists,
	}
	return s
}
