// Package metrics serves an agent's metrics to Prometheus. Start reading at [Handler].
//
// Values are read at scrape time from data that the agent keeps anyway, without a pass over jobs.
// The health summary's pass over tenants is paced and shared with other callers. Only short lists
// of the worst cases name a tenant, and no caller can make a metric family grow without limit.
package metrics

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/fairlead/fairlead/cell/measure"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/dataplane/outbox"
)

const (
	// Path is the URL path of the metrics.
	Path = "/metrics"
	// SeriesMax is the maximum number of series in one family.
	SeriesMax = 2000
	// scrapesMax limits concurrent scrapes. Further ones get 503.
	scrapesMax = 8
)

// Sources supplies an agent's values. All fields are read concurrently.
type Sources struct {
	Role, Version string
	Memory        func() replica.Memory
	Messages      *Messages
	Refusals      func() map[string]int64 // by reason

	// Outbox is the only field of an outbox relay.
	Outbox func() outbox.Status

	// The following fields are nil if they do not apply to the agent.
	CertificateExpires func() time.Time
	PacerPause         func() float64
	Routes             *Routes
	Cell               *Cell
	Control            *Control
}

// Handler serves Path in Prometheus's formats and as OpenMetrics.
func Handler(s Sources) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET "+Path, promhttp.HandlerFor(newRegistry(s), promhttp.HandlerOpts{
		EnableOpenMetrics: true, MaxRequestsInFlight: scrapesMax,
		ErrorHandling: promhttp.ContinueOnError, // one bad series must not hide the others
	}))
	mux.Handle("GET /{$}", http.RedirectHandler(Path, http.StatusFound))
	return mux
}

func newRegistry(s Sources) *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collector{sources: s, started: time.Now()},
	)
	return registry
}

type collector struct {
	sources Sources
	started time.Time
}

// Describe describes nothing, because the set of metrics changes with leadership.
func (collector) Describe(chan<- *prometheus.Desc) {}

func (c collector) Collect(out chan<- prometheus.Metric) {
	w, s := writer{out: out, families: map[string]*prometheus.Desc{}}, &c.sources
	if s.Outbox != nil {
		writeOutbox(w, s.Outbox())
		return
	}

	writeProcess(w, s)
	if s.Routes != nil {
		s.Routes.write(w, c.started)
	}
	if s.Cell != nil {
		s.Cell.write(w)
	}
	if s.Control != nil {
		s.Control.write(w)
	}
}

// writer emits series with a common set of labels.
type writer struct {
	out      chan<- prometheus.Metric
	families map[string]*prometheus.Desc
	labels   []*dto.LabelPair // sorted, and shared by the series
}

func (w writer) with(label, value string) writer {
	at, _ := slices.BinarySearchFunc(w.labels, label, func(p *dto.LabelPair, label string) int {
		return strings.Compare(p.GetName(), label)
	})
	w.labels = slices.Insert(slices.Clip(w.labels), at, &dto.LabelPair{Name: &label, Value: &value})
	return w
}

func (w writer) gauge(name string, value float64, help string) {
	w.out <- &series{desc: w.family(name, help), labels: w.labels, gauge: &dto.Gauge{Value: &value}}
}

func (w writer) counter(name string, value float64, help string) {
	counter := &dto.Counter{Value: &value}
	w.out <- &series{desc: w.family(name, help), labels: w.labels, counter: counter}
}

func (w writer) flag(name string, set bool, help string) {
	value := 0.0
	if set {
		value = 1
	}
	w.gauge(name, value, help)
}

func (w writer) histogram(name string, h *measure.Histogram, help string) {
	histogram := &dto.Histogram{SampleCount: new(h.Count), SampleSum: new(h.Seconds)}
	var count uint64
	for i, bound := range measure.Bounds() {
		count += h.Buckets[i]
		histogram.Bucket = append(histogram.Bucket,
			&dto.Bucket{CumulativeCount: new(count), UpperBound: new(bound.Seconds())})
	}
	w.out <- &series{desc: w.family(name, help), labels: w.labels, histogram: histogram}
}

func (w writer) family(name, help string) *prometheus.Desc {
	if w.families[name] == nil {
		w.families[name] = prometheus.NewDesc(name, help, nil, nil)
	}
	return w.families[name]
}

// series has one of the three kinds of value. The library's constant metrics would check and copy
// their labels for each series, which the registry checks anyway.
type series struct {
	desc      *prometheus.Desc
	labels    []*dto.LabelPair
	gauge     *dto.Gauge
	counter   *dto.Counter
	histogram *dto.Histogram
}

func (s *series) Desc() *prometheus.Desc { return s.desc }

func (s *series) Write(m *dto.Metric) error {
	m.Label, m.Gauge, m.Counter, m.Histogram = s.labels, s.gauge, s.counter, s.histogram
	return nil
}
