package trace_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/fairlead/fairlead/cell/sim/trace"
)

// formatJobs formats each job's arrival, tenant and duration.
func formatJobs(tr *trace.Trace) string {
	var out []string
	for _, j := range tr.Jobs {
		out = append(out, fmt.Sprintf("%v %s %v", j.Arrival, j.Tenant, j.Service))
	}
	return strings.Join(out, ", ")
}

func columns(t *testing.T, said ...string) []trace.Column {
	t.Helper()
	var out []trace.Column
	for _, s := range said {
		c, err := trace.ParseColumn("column", s)
		if err != nil {
			t.Fatal(err)
		}
		out = append(out, c)
	}
	return out
}

// TestCommonExportFormats reads the same two jobs as spreadsheets, databases and people write them.
// Assumptions and omissions are reported.
func TestCommonExportFormats(t *testing.T) {
	const want = "0s acme 1.5s, 250ms globex 120.5ms"
	for name, c := range map[string]struct {
		text    string
		columns []string
		note    string // among the notes
	}{
		"plain": {
			text: "arrival_ms,tenant,service_ms\n0,acme,1500\n250,globex,120.5\n",
		},
		"windows": {
			text: "\ufeffarrival_ms,tenant,service_ms\r\n0,acme,1500\r\n250,globex,120.5\r\n\r\n",
		},
		"old mac": {
			text: "arrival_ms,tenant,service_ms\r0,acme,1500\r250,globex,120.5\r",
		},
		"german spreadsheet": {
			text: "arrival_ms;tenant;service_ms\n0;acme;1500\n250;globex;120,5\n",
		},
		"thousands": {
			text: "arrival_ms;tenant;service_ms\n0;acme;1.500\n250;globex;120,5\n",
		},
		"american thousands": {
			text: "arrival_ms,tenant,service_ms\n0,acme,\"1,500\"\n250,globex,120.5\n",
		},
		"thin spaces": {
			text: "arrival_ms\ttenant\tservice_ms\n0\tacme\t1\u202f500\n250\tglobex\t120,50\n",
		},
		"exponents": {
			text: "arrival_ms,tenant,service_ms\n0,acme,1.5E+03\n2.5E2,globex,120.5\n",
		},
		"title and blanks": {
			text: "Job report, November;;\n;;\n\nArrival (ms);TENANT;Service MS\n" +
				"0;acme;1500\n;;\n250;globex;120,5\n;;\n",
		},
		"comments": {
			text: "# exported: \"today\"\narrival_ms,tenant,service_ms\n" +
				"0,acme,1500\n# half\n250,globex,120.5\n",
		},
		"separator line": {
			text: "sep=|\narrival_ms|tenant|service_ms\n0|acme|1500\n250|globex|120.5\n",
		},
		"quotes and blanks": {
			text: "\"arrival_ms\", \"tenant\", \"service_ms\"\n" +
				"\"0\", \"acme\", \"1500\"\n250 , globex ,120.5\n",
		},
		"other columns": {
			text: "id,arrival_ms,tenant,state,service_ms,\n" +
				"7,0,acme,ok,1500,\n8,250,globex,ok,120.5,\n",
			note: "ignored columns: id, state",
		},
		"units in cells": {
			text: "arrival_ms,tenant,service_ms\n0 ms,acme,1.5 s\n0.25s,globex,120.5ms\n",
		},
		"ISO times": {
			text: "arrival_ms,tenant,service_ms\n2026-11-03T08:00:01Z,acme,1500\n" +
				"2026-11-03T09:00:01.250+01:00,globex,120.5\n",
		},
		"database timestamps": {
			text: "arrival_ms,tenant,service_ms\n2026-11-03 08:00:01+00,acme,1500\n" +
				"2026-11-03 08:00:01.25+00,globex,120.5\n",
		},
		"times without a zone": {
			text: "arrival_ms;tenant;service_ms\n03.11.2026 08:00:01;acme;1500\n" +
				"03.11.2026 08:00:01,250;globex;120,5\n",
			note: "without a zone",
		},
		"milliseconds since 1970": {
			text: "arrival_ms,tenant,service_ms\n" +
				"1793692801000,acme,1500\n1793692801250,globex,120.5\n",
			note: "milliseconds since 1970",
		},
		"backwards": {
			text: "arrival_ms,tenant,service_ms\n" +
				"1793692801250,globex,120.5\n1793692801000,acme,1500\n",
		},
		"an export": {
			text: "id,customer,created_at,started_at,duration\n" +
				"1,acme,1793692801,x,1.5\n2,globex,1793692801.25,y,0.1205\n",
			columns: []string{"arrival=created_at", "run=duration:s", "tenant=customer"},
			note:    "arrival is created_at, in seconds since 1970; run is duration, in seconds",
		},
		"start and end": {
			text: "org,created,begun,done\n" +
				"acme,2026-11-03T08:00:01Z,2026-11-03T08:00:02Z,2026-11-03T08:00:03.5Z\n" +
				"globex,2026-11-03T08:00:01.25Z,2026-11-03T08:00:02Z,2026-11-03T08:00:02.1205Z\n" +
				"globex,2026-11-03T08:00:02Z,2026-11-03T08:00:02Z,NULL\n",
			columns: []string{"arrival=created", "start=begun", "end=done", "tenant=org"},
			note:    "unfinished jobs skipped: 1",
		},
		"JSON lines": {
			text: "\ufeff" +
				`{"createdAt":"2026-11-03T08:00:01Z","elapsedMs":1500,"tenant":"acme","tags":["a"]}` + "\r\n\r\n" +
				`{"createdAt":"2026-11-03T08:00:01.250Z","elapsedMs":"120.5","tenant":"globex"}`,
			columns: []string{"arrival=createdAt", "run=elapsedMs"}, note: "ignored columns: tags",
		},
	} {
		t.Run(name, func(t *testing.T) {
			tr := read(t, c.text, trace.Options{Columns: columns(t, c.columns...)})
			got := formatJobs(tr)
			if got != want || !strings.Contains(strings.Join(tr.Notes, "\n"), c.note) {
				t.Errorf("%s; %q\nwant %s; %s", got, tr.Notes, want, c.note)
			}
		})
	}
}

// TestSacct reads Slurm's accounting output, skipping job steps and jobs that never ran.
func TestSacct(t *testing.T) {
	const text = `JobID|JobName|User|Account|Submit|Start|End|Elapsed|State|AllocCPUS|
41|align|ada|bio|2026-11-03T08:00:01|2026-11-03T08:00:09|2026-11-04T10:03:13|1-02:03:04|COMPLETED|8|
41.batch|batch||bio|2026-11-03T08:00:09|2026-11-03T08:00:09|2026-11-04T10:03:13|1-02:03:04|COMPLETED|8|
42_7|plot|kim|geo|2026-11-03T08:00:11|2026-11-03T08:00:12|2026-11-03T08:00:12|00:00:00|FAILED|1|
43|sim|kim|geo|2026-11-03T08:05:00|Unknown|Unknown|00:00:00|PENDING|32|
44|sim|kim|geo|2026-11-03T08:05:00|2026-11-03T08:05:00|Unknown|00:10:00|RUNNING|32|
`
	tr := read(t, text, trace.Options{})
	got, want := formatJobs(tr), "0s ada 26h3m4s, 10s kim 1s"
	if got != want || tr.Form != trace.FormSacct || tr.Unit != trace.UnitProcessorHours {
		t.Errorf("%s in %s: %s; want %s", tr.Form, tr.Unit, got, want)
	}
	j := tr.Jobs[0]
	if j.Organization != "bio" || j.Class.String() != "batch" || j.Actual != 208_408_889 {
		t.Errorf("%+v of %+v", j, *j.Traits)
	}
	notes := strings.Join(tr.Notes, "\n")
	for _, want := range []string{
		"job steps skipped: 1", "unfinished jobs skipped: 2", "ran for 0 seconds, counted as 1: 1",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("%q does not contain %q", notes, want)
		}
	}
	if got := formatJobs(read(t, text, trace.Options{
		Columns: columns(t, "tenant=Account"),
	})); !strings.Contains(got, "0s bio") {
		t.Errorf("by account: %s", got)
	}
}

// Another system's column does not become an option because of its name.
func TestMappedTraceHasOnlyMappedColumns(t *testing.T) {
	const (
		foreign = "at,took,customer,priority,class\n0s,2s,acme,100,interactive\n"
		mapping = "arrival=at run=took tenant=customer"
		own     = "arrival_ms,service_ms,tenant,priority,class\n0,2000,acme,100,interactive\n"
	)
	for name, c := range map[string]struct{ text, columns, want string }{
		"CSV":             {foreign, mapping, "2s 0 batch"},
		"a mapped option": {foreign, mapping + " priority=priority", "2s 100 batch"},
		"JSON lines": {
			`{"at":"0s","took":"2s","customer":"acme","priority":100,"keys":7}`,
			mapping, "2s 0 batch",
		},
		"sacct": {
			"JobID|User|Submit|Elapsed|Priority\n1|ada|2026-11-03T08:00:01|00:00:02|4294901759\n",
			"", "2s 0 batch",
		},
		"start and end": {
			"at,a,b,tenant,service_ms\n0s,1s,3s,acme,7\n", "arrival=at start=a end=b", "2s 0 batch",
		},
		"token columns": {
			"TIMESTAMP,ContextTokens,GeneratedTokens,took,customer\n2026-11-03T08:00:01,1,1,2s,a\n",
			"arrival=TIMESTAMP run=took tenant=customer", "2s 0 batch",
		},
		"no mapping":      {own, "", "2s 100 interactive"},
		"only a unit":     {own, "arrival=arrival_ms:ms", "2s 100 interactive"},
		"a hidden column": {own, "priority=", "2s 0 interactive"},
	} {
		t.Run(name, func(t *testing.T) {
			options := trace.Options{Columns: columns(t, strings.Fields(c.columns)...)}
			j := read(t, c.text, options).Jobs[0]
			if got := fmt.Sprint(j.Service, j.Priority, j.Class); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

// Ambiguous input is rejected with both readings, and an option selects one.
func TestTwoReadings(t *testing.T) {
	const head = "arrival_ms;tenant;service_ms\n"
	for name, c := range map[string]struct {
		text    string
		columns []string
		says    []string // the line, the value, both readings, and what to do
		decided trace.Options
		want    string
	}{
		"decimals or thousands": {
			text:    head + "0;acme;1.234\n",
			says:    []string{"line 2", `"1.234"`, "1234", "1 with the decimals 234", "--decimal"},
			decided: trace.Options{Decimal: ','}, want: "0s acme 1.234s",
		},
		"milliseconds or since 1970": {
			text: head + "1793692801;acme;5\n",
			says: []string{
				"line 2", "20.8 days after the start", "2026-11-03T08:00:01Z",
				"--column arrival=arrival_ms:ms, or :s",
			},
			decided: trace.Options{Columns: columns(t, "arrival=arrival_ms:s")},
			want:    "0s acme 5ms",
		},
		"seconds or milliseconds": {
			text: "arrival_ms,tenant,duration\n0,acme,1500\n", columns: []string{"run=duration"},
			says: []string{
				"line 2", "1.5 s in milliseconds", "25 min in seconds",
				"--column run=duration:ms, or :s",
			},
			decided: trace.Options{Columns: columns(t, "run=duration:s")}, want: "0s acme 25m0s",
		},
		"day or month": {
			text: head + "03/11/2026 08:00:01;acme;5\n",
			says: []string{"line 2", "3 November", "11 March", "2026-11-03"},
		},
		"minutes or hours": {
			text: head + "0;acme;31:31\n",
			says: []string{"line 2", "minutes and seconds, or hours and minutes", "00:31:31"},
		},
		"optional time zone": {
			text: head + "2026-11-03T08:00:01Z;acme;5\n2026-11-03T08:00:02;acme;5\n",
			says: []string{"line 3", "without a time zone", "hours off"},
		},
		"since the start or 1970": {
			text: head + "0;acme;5\n1793692801000;acme;5\n",
			says: []string{"line 3", "after the start", "since 1970"},
		},
		"lost digits": {
			text: head + "1.79369E+12;acme;5\n",
			says: []string{"line 2", "lost its last digits in a spreadsheet"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := trace.Read(strings.NewReader(c.text), trace.Options{
				Columns: columns(t, c.columns...),
			})
			for _, want := range c.says {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("%v\ndoes not contain %q", err, want)
				}
			}
			if c.want != "" {
				if got := formatJobs(read(t, c.text, c.decided)); got != c.want {
					t.Errorf("decided: %s, want %s", got, c.want)
				}
			}
		})
	}
}

// The error for a file with unknown column names suggests likely columns.
func TestSuggests(t *testing.T) {
	for text, want := range map[string]string{
		"id,created_at,duration_ms,customer_id\n1,2,3,4\n":                                            "arrival=created_at tenant=customer_id run=duration_ms",
		"Report\n\nUser ID;Submitted At;Started At;Finished At\na;1793692801;1793692802;1793692803\n": "arrival=Submitted At tenant=User ID start=Started At end=Finished At",
		"arrival_ms,tenant,elapsed (s)\n0,acme,3\n":                                                   "run=elapsed (s)",
		`{"enqueuedAt":"2026-11-03T08:00:01Z","runtime":1,"account":"a"}`:                             "arrival=enqueuedAt tenant=account run=runtime",
		"a,b\n1,2\n": "",
	} {
		_, err := trace.Read(strings.NewReader(text), trace.Options{})
		e, ok := errors.AsType[*trace.SyntaxError](err)
		if !ok || strings.Join(e.Columns, " ") != want || e.Remedy == "" {
			t.Errorf("%q: %v\nwant %s", text, err, want)
			continue
		}
		if want == "" {
			continue
		}
		// Following the suggestion leaves at most an invalid value.
		_, err = trace.Read(strings.NewReader(text), trace.Options{
			Columns: columns(t, e.Columns...),
		})
		if err != nil && !strings.Contains(err.Error(), "--column") {
			t.Errorf("%q with %s: %v", text, want, err)
		}
	}
	for _, s := range []string{"", "arrival", "colour=red", "=x"} {
		if _, err := trace.ParseColumn("column", s); err == nil {
			t.Errorf("ParseColumn accepted %q", s)
		}
	}
	_, err := trace.Read(strings.NewReader("arrival_ms,tenant,service_ms\n0,a,1\n"), trace.Options{
		Columns: columns(t, "run=took"),
	})
	if err == nil ||
		!strings.Contains(err.Error(), `no column "took" for run`) {
		t.Errorf("%v", err)
	}
}

// A file that is not a trace is rejected with its actual format.
func TestOtherFiles(t *testing.T) {
	const head = "arrival_ms,tenant,service_ms,priority\n"
	for text, want := range map[string]string{
		"PK\x03\x04\x14\x00":                                  "save the sheet as CSV",
		head + "0,gr\xf6\xdfe,1,\n":                           "line 2, column 3: tenant: \"gr\\xf6\\xdfe\" is not UTF-8: save the file as UTF-8",
		head + "0,acme,1,high\n":                              "--column priority= ignores it",
		"JobID           JobName    Account\n1  blast  bio\n": "export it with sacct -P --format=",
		"JobID|JobName|Account|State\n1|blast|bio|x\n":        "export it with sacct -P --format=",
		"created_at,took\n1,2\n":                              "arrival=created_at, run=took, and which has tenant",
	} {
		_, err := trace.Read(strings.NewReader(text), trace.Options{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v\nwant %s", text, err, want)
		}
	}
}

// No ID ends with a space, but IDs with different spaces inside are different tenants.
func TestOnlySurroundingSpacesAreTrimmed(t *testing.T) {
	for name, want := range map[string]string{
		"Acme Corp\u00a0": "Acme Corp", "Acme Corp\ufeff": "Acme Corp",
		"\u2060Acme Corp": "Acme Corp", "Acme Corp \u200b": "Acme Corp",
		"Acme Corp\u202f\u200b": "Acme Corp", "Acme\u00a0Corp": "Acme\u00a0Corp",
		"Acme\u202fCorp": "Acme\u202fCorp", "Acme\u2007Corp": "Acme\u2007Corp",
	} {
		for _, format := range []string{
			"arrival_ms,tenant,organization,service_ms\n0,%s,%[1]s,5\n",
			`{"arrival_ms": 0, "tenant": "%s", "organization": "%[1]s", "service_ms": 5}`,
		} {
			text := fmt.Sprintf(format, name)
			tr, err := trace.Read(strings.NewReader(text), trace.Options{})
			if err != nil {
				t.Errorf("%q: %v", text, err)
			} else if j := tr.Jobs[0]; j.Tenant != want || j.Organization != want {
				t.Errorf("%q has the tenant %q of %q", text, j.Tenant, j.Organization)
			}
		}
	}
}
