package placement_test

import (
	"bufio"
	"compress/gzip"
	"errors"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/placement"
)

const (
	firstHour = 20_000 * 24 // of a replay, since the Unix epoch
	jobBytes  = 1024
)

// hourStart returns the start of an hour of a replay.
func hourStart(hour int) cell.Instant {
	return cell.Instant(0).Add(time.Duration(firstHour+hour) * time.Hour)
}

// activity is one tenant's sample of an hour.
type activity struct {
	tenant int
	placement.Sample
}

// population lists the active tenants of each hour. Tenants are numbered in order of sign-up.
type population struct {
	tenants int
	hours   [][]activity
}

func (p population) days() int { return len(p.hours) / 24 }

// dayFrom returns each tenant's jobs and slot time in the 24 hours that begin with an hour.
func (p population) dayFrom(hour int) (jobs, slots []float64) {
	jobs, slots = make([]float64, p.tenants), make([]float64, p.tenants)
	for _, active := range p.hours[hour:min(hour+24, len(p.hours))] {
		for _, a := range active {
			jobs[a.tenant] += float64(a.Started)
			slots[a.tenant] += float64(a.Average.Compute)
		}
	}
	return jobs, slots
}

// fleet returns the slots that cover 99% of the hours.
func (p population) fleet() cell.Rate {
	totals := make([]cell.Rate, len(p.hours))
	for h, active := range p.hours {
		for _, a := range active {
			totals[h] += a.Average.Compute
		}
	}

	slices.Sort(totals)
	return max(8*cell.Unit, totals[len(totals)*99/100])
}

// generatePopulation returns tenants whose job rates follow Zipf's law, with independent run times,
// a daily cycle and daily noise. They sign up over the first two days.
func generatePopulation(tenants, days int) population {
	p := population{tenants, make([][]activity, days*24)}
	random := rand.New(rand.NewPCG(0, 1))
	for tenant, rank := range random.Perm(tenants) {
		seconds, phase, today := math.Exp(1.5*random.NormFloat64()-1), 3*random.NormFloat64(), 1.0
		for h := tenant * 48 / tenants; h < len(p.hours); h++ {
			if h%24 == 0 {
				today = math.Exp(0.4 * random.NormFloat64())
			}

			cycle := 1 + 0.8*math.Sin((float64(h)+phase)*math.Pi/12)
			jobs := math.Ceil(1e6 / float64(rank+1) * today * cycle)
			slots := jobs * seconds / 3600
			mean := placement.Load{
				Compute: cell.Rate(slots * cell.Unit), Jobs: int64(slots),
				Bytes: int64(slots * jobBytes),
			}
			p.hours[h] = append(p.hours[h], activity{tenant, placement.Sample{
				Average: mean, P95: mean.Scale(1 + 1.64/math.Sqrt(jobs/60)),
				Started: int64(jobs), Counted: true,
			}})
		}
	}
	return p
}

// tracedJob is a job of a trace. Its times are in minutes.
type tracedJob struct {
	tenant        string
	start, length float64
}

// readTrace reads a compressed trace in the simulator's format or the Standard Workload Format. It
// skips the test if the file is absent.
func readTrace(t *testing.T, path string) (jobs []tracedJob) {
	t.Helper()
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		t.Skipf("the trace %s is absent", path)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	text, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	number := func(s string) float64 {
		n, err := strconv.ParseFloat(s, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}

	lines := bufio.NewScanner(text)
	for lines.Scan() {
		switch line := strings.TrimSpace(lines.Text()); {
		case line == "" || line[0] < '0' || line[0] > '9':
		case strings.Contains(line, ","):
			f := strings.Split(line, ",")
			jobs = append(jobs, tracedJob{f[1], number(f[0]) / 60e3, number(f[2]) / 60e3})
		default:
			f := strings.Fields(line)
			jobs = append(jobs, tracedJob{f[11], number(f[1]) / 60, number(f[3]) / 60})
		}
	}
	if err := lines.Err(); err != nil {
		t.Fatal(err)
	}
	return jobs
}

// tracedPopulation returns some days of a trace, in which every job starts on arrival. It repeats a
// trace that is shorter than a day.
func tracedPopulation(jobs []tracedJob, skip, days int) population {
	var timelines []timeline
	numbers := map[string]int{}
	lastHour := 0
	for _, job := range jobs {
		start := job.start - jobs[0].start - float64(skip*24*60)
		if start < 0 || start >= float64(days*24*60) || job.length <= 0 {
			continue
		}

		if _, known := numbers[job.tenant]; !known {
			numbers[job.tenant] = len(timelines)
			timelines = append(timelines, make(timeline, days*24))
		}
		timelines[numbers[job.tenant]].run(start, start+job.length)
		lastHour = int(start / 60)
	}

	p := population{len(timelines), make([][]activity, days*24)}
	for h := range p.hours {
		if lastHour < 23 && h > lastHour {
			p.hours[h] = p.hours[h%(lastHour+1)]
			continue
		}
		for tenant, hours := range timelines {
			if hours[h] != nil {
				p.hours[h] = append(p.hours[h], activity{tenant, hours[h].sample()})
			}
		}
	}
	return p
}

// timeline holds a tenant's usage by hour. An idle hour is nil.
type timeline []*minutes

type minutes [60]struct{ slotMicros, running, started int64 }

// run adds a job that runs between two times, given in minutes.
func (hours timeline) run(start, end float64) {
	for m := int(start); float64(m) < end && m/60 < len(hours); m++ {
		if hours[m/60] == nil {
			hours[m/60] = new(minutes)
		}

		minute := &hours[m/60][m%60]
		minute.slotMicros += int64(60e6 * (min(end, float64(m+1)) - max(start, float64(m))))
		if m == int(start) {
			minute.started++
		}
		if end > float64(m+1) {
			minute.running++
		}
	}
}

// sample passes an hour through the production meter.
func (hour *minutes) sample() placement.Sample {
	var meter placement.Meter
	r := placement.Reading{Counted: true}
	meter.Observe(hourStart(0), r)

	for i, m := range hour {
		r.Charged, r.Started = r.Charged+m.slotMicros, r.Started+m.started
		r.Jobs, r.Bytes = m.running, m.running*jobBytes
		meter.Observe(hourStart(0).Add(time.Duration(i+1)*time.Minute-1), r)
	}
	return meter.Observe(hourStart(1), r)[0].Sample
}
