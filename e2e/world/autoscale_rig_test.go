package world

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/snappy"
	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/fairlead/fairlead/cell/cellserver/statusservice"
	"github.com/fairlead/fairlead/cell/replica"
	"github.com/fairlead/fairlead/cmd/fairlead/agent/metrics"
	"github.com/fairlead/fairlead/control/consensus"
	sdkworker "github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// prometheus is a real server. It is sent samples and queries with the bubble's timestamps.
type prometheus struct {
	address   string
	namespace string   // of the cluster that it scrapes
	live      []string // the series of the last scrape
}

// in returns a view of the server for another cluster. Every bubble begins at the same time, and
// Prometheus accepts samples that are up to an hour older than its newest.
func (p *prometheus) in(namespace string) *prometheus {
	return &prometheus{address: p.address, namespace: namespace}
}

// startPrometheus must be called outside the bubble.
func startPrometheus(t *testing.T) *prometheus {
	t.Helper()
	if _, err := exec.LookPath("prometheus"); err != nil {
		t.Skip("prometheus is not in PATH")
	}

	p := &prometheus{address: harness.FreeAddress(t), namespace: "fairlead"}
	harness.Start(t, "prometheus", exec.CommandContext(t.Context(), "prometheus",
		"--config.file="+os.DevNull, "--storage.tsdb.path="+t.TempDir(),
		"--web.listen-address="+p.address, "--web.enable-remote-write-receiver"))
	for deadline := time.Now().Add(time.Minute); ; harness.Pause(t, 100*time.Millisecond) {
		_, err := p.post(t.Context(), "query?query=1", nil)
		if err == nil {
			return p
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}

// post leaves no connection open, because its reader would stop the bubble's clock.
func (p *prometheus) post(ctx context.Context, path string, body []byte) ([]byte, error) {
	req := must(http.NewRequestWithContext(ctx, http.MethodPost,
		"http://"+p.address+"/api/v1/"+path, bytes.NewReader(body)))
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()

	text, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s", resp.Status, text)
	}
	return text, err
}

// store writes one scrape, and marks the series that it lacks as stale, as Prometheus would.
func (p *prometheus) store(ctx context.Context, values map[string]float64) {
	const staleBits = 0x7ff0000000000002

	var request []byte
	for _, series := range p.live {
		if _, ok := values[series]; !ok {
			request = p.appendSample(request, series, staleBits)
		}
	}

	p.live = nil
	for series, value := range values {
		request = p.appendSample(request, series, math.Float64bits(value))
		p.live = append(p.live, series)
	}
	must(p.post(ctx, "write", snappy.Encode(nil, request)))
}

var labelPattern = regexp.MustCompile(`(\w+)="(.*?)"`)

// appendSample adds a series with one sample to a request of the remote write protocol.
func (p *prometheus) appendSample(request []byte, series string, bits uint64) []byte {
	field := func(to []byte, number protowire.Number, value []byte) []byte {
		return protowire.AppendBytes(protowire.AppendTag(to, number, protowire.BytesType), value)
	}

	var message []byte
	name, labels, _ := strings.Cut(series, "{")
	labels = fmt.Sprintf("__name__=%q,namespace=%q,%s", name, p.namespace, labels)
	for _, m := range labelPattern.FindAllStringSubmatch(labels, -1) {
		message = field(message, 1, field(field(nil, 1, []byte(m[1])), 2, []byte(m[2])))
	}

	sample := protowire.AppendFixed64(protowire.AppendTag(nil, 1, protowire.Fixed64Type), bits)
	sample = protowire.AppendTag(sample, 2, protowire.VarintType)
	sample = protowire.AppendVarint(sample, uint64(time.Now().UnixMilli()))
	return field(request, 1, field(message, 2, sample))
}

// value returns false if the query has no result.
func (p *prometheus) value(ctx context.Context, query string) (float64, bool) {
	var answer struct {
		Data struct {
			Result []struct{ Value [2]json.Number }
		}
	}
	query = strings.ReplaceAll(query, `"fairlead|"`, strconv.Quote(p.namespace))
	path := fmt.Sprint("query?time=", time.Now().Unix()+1, "&query=", url.QueryEscape(query))
	must(0, json.Unmarshal(must(p.post(ctx, path, nil)), &answer))
	if len(answer.Data.Result) == 0 {
		return 0, false
	}
	return must(answer.Data.Result[0].Value[1].Float64()), true
}

// noRaft stands in for the log's metrics.
type noRaft struct{}

func (noRaft) Stats() consensus.Stats             { return consensus.Stats{} }
func (noRaft) Clocks() consensus.ClockStatus      { return consensus.ClockStatus{} }
func (noRaft) Disk() (consensus.DiskSpace, error) { return consensus.DiskSpace{}, nil }

func (noRaft) Peers(context.Context) ([]consensus.PeerStatus, error) {
	return nil, errors.ErrUnsupported
}

// scrape adds a running cell's series to values, if they begin with one of the prefixes.
func (r *cellsRig) scrape(name string, values map[string]float64, prefixes ...string) {
	d := &r.nodes[name].disk
	d.mu.Lock()
	server, _ := d.replicas[0].machine.(cellMachine)
	d.mu.Unlock()

	response := httptest.NewRecorder()
	metrics.Handler(metrics.Sources{
		Memory: func() replica.Memory { return replica.Memory{} }, Messages: &metrics.Messages{},
		Refusals: func() map[string]int64 { return nil },
		Cell: &metrics.Cell{
			Name: name, Server: server.Node, Log: func() metrics.Log { return noRaft{} },
			Report: func() *statusservice.Report { return nil },
		},
	}).ServeHTTP(response, httptest.NewRequestWithContext(r.alive, http.MethodGet, metrics.Path, nil))

	for line := range strings.Lines(response.Body.String()) {
		if slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(line, p) }) {
			series, value, _ := strings.Cut(strings.TrimSpace(line), " ")
			values[series] = must(strconv.ParseFloat(value, 64))
		}
	}
}

// documentedQuery returns the query of the example for KEDA, for another pattern of operations.
func documentedQuery(pattern string) string {
	var scaler struct {
		Spec struct {
			Triggers []struct{ Metadata struct{ Query string } }
		}
	}
	must(0, yaml.Unmarshal(must(os.ReadFile("../../docs/monitoring/keda-operations.yml")), &scaler))
	return strings.ReplaceAll(scaler.Spec.Triggers[0].Metadata.Query, "report|export[.].*", pattern)
}

// These are the defaults of the HorizontalPodAutoscaler, and a pod's time to start.
const (
	scalePeriod, scaleDownWindow = 15 * time.Second, 5 * time.Minute
	scaleTolerance               = 0.1
	podStart                     = 10 * time.Second
)

// deployment is one kind of worker and its autoscaler.
type deployment struct {
	spec  workerSpec
	query string

	pods        []context.CancelFunc
	recommended []int // the replicas that each value has asked for
	history     []int // the replicas after each period
}

// target applies the autoscaler's formula to a value.
func (d *deployment) target(value float64) int {
	replicas := value / float64(d.spec.slots)
	if math.Abs(replicas/float64(len(d.pods))-1) <= scaleTolerance {
		replicas = float64(len(d.pods))
	}

	d.recommended = append(d.recommended, int(math.Ceil(replicas)))
	recent := d.recommended[max(0, len(d.recommended)-int(scaleDownWindow/scalePeriod)):]
	return max(recent[len(recent)-1], min(len(d.pods), slices.Max(recent)))
}

// scalingRig is a cluster whose workers follow the documented query.
type scalingRig struct {
	*cellsRig
	prometheus  *prometheus
	deployments []*deployment
	launched    int
}

func (r *scalingRig) deploy(operation string, slots int) *deployment {
	d := &deployment{
		spec:  workerSpec{slots: slots, operations: []string{operation}},
		query: documentedQuery(operation),
	}
	r.deployments = append(r.deployments, d)
	return d
}

// follow runs the autoscalers for some time. Each cell is scraped at another moment of a period.
func (r *scalingRig) follow(d time.Duration) {
	for range d / scalePeriod {
		values := map[string]float64{}
		for _, name := range r.cellNames() {
			pause(r.alive, scalePeriod/time.Duration(r.layout.cells))
			r.scrape(name, values, "fairlead_operation_", "fairlead_slots{")
		}
		r.prometheus.store(r.alive, values)

		for _, d := range r.deployments {
			if value, ok := r.prometheus.value(r.alive, d.query); ok {
				r.resize(d, d.target(value))
			}
			d.history = append(d.history, len(d.pods))
		}
	}
}

func (r *scalingRig) resize(d *deployment, replicas int) {
	for len(d.pods) < replicas {
		r.launched++
		w := r.newWorker(r.alive, r.launched, d.spec, r.handle, sdkworker.DrainTimeoutDefault)
		running, stop := context.WithCancel(r.alive)
		d.pods = append(d.pods, stop)
		r.tasks.Go(func() {
			if !pause(running, podStart) {
				return
			}
			if err := w.Run(running); running.Err() == nil {
				r.fail("no worker stops", "%v", err)
			}
		})
	}

	for _, stop := range d.pods[replicas:] {
		stop()
	}
	d.pods = d.pods[:replicas]
}

// scene runs the autoscalers, and leaves in each history only the scene and the value before it.
func (r *scalingRig) scene(name string, lasts time.Duration) {
	for _, d := range r.deployments {
		d.history = []int{len(d.pods)}
	}
	r.follow(lasts)

	for _, d := range r.deployments {
		var changes []string
		for i, replicas := range d.history {
			if i == 0 || replicas != d.history[i-1] {
				changes = append(changes, fmt.Sprintf("%d at %v", replicas, time.Duration(i)*scalePeriod))
			}
		}
		r.Logf("%s, %s: %s", name, d.spec.operations[0], strings.Join(changes, ", "))
	}
}

// checkSteady checks that the last scene changed no deployment by more than one worker.
func (r *scalingRig) checkSteady(deployments ...*deployment) {
	r.Helper()
	for _, d := range deployments {
		if before := d.history[0]; slices.Max(d.history) > before+1 || slices.Min(d.history) < before-1 {
			r.Errorf("the replicas for %s changed by more than one", d.spec.operations[0])
		}
	}
}
