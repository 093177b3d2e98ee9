package metrics

func writeHits(w writer, server CellServer) {
	totals, worst := server.Hits()
	for kind, n := range totals {
		w.with("limit", kind.Limit).with("action", kind.Action.String()).counter(
			"fairlead_limit_hits_total", float64(n),
			"Jobs and calls beyond a limit, by what the limit did to them.")
	}
	for _, o := range worst {
		w.with("limit", o.Limit).with("tenant", string(o.Tenant)).gauge(
			"fairlead_limit_observed_hits", float64(o.Count),
			"What an observed limit would have hit in ten minutes, for the 20 worst cases.")
	}
}
