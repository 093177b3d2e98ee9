package users

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const (
	// privateID names the owner's batch, schedule and bulk operation.
	privateID = "private"
	// The owner's data contains privateText, and its jobs have privateOperation. No request does.
	privateText, privateOperation = "classified", "survey-hidden"
)

// forTenants reports whether the manual lets an application's API key call the procedure. Every
// other one, including a new one, must reject it.
func (p procedure) forTenants() bool {
	return p.is("JobService", "BatchService", "BulkService", "ScheduleService", "UsageService",
		"GetTenantHealth", "GetTenantMeasures", "GetContract", "StreamService", "ReportOutbox")
}

func (p procedure) reads() bool { return p.is("Get", "List", "Count", "Wait", "Explain", "Group") }

// denied reports whether the gateway turned the caller away.
func (p procedure) denied(r reply) bool {
	return r.code == "permission_denied" || r.code == "unimplemented" ||
		p.is("RegistryService/Join") && r.code != "" // it takes a join token instead
}

// aimedAt returns the values with which a request names the job and the owner's other objects.
func aimedAt(j *job) map[string]string {
	id, private := strconv.Quote(j.ID), strconv.Quote(privateID)
	spec, filter := `{"operation":"survey","delay":"900000s"}`, `{"job_ids":[`+id+`]}`
	ago := func(d time.Duration) string {
		return strconv.Quote(time.Now().Add(-d).Format(time.RFC3339))
	}

	return map[string]string{
		"job_id": id, "job_ids": id, "id": private, "batch_id": private, "name": private,
		"tenant": strconv.Quote(j.errand.tenant), "timeout": `"0.01s"`,
		"include_logs": "true", "whole": "true", "start_time": ago(day), "end_time": ago(time.Hour),
		"JobSpec": spec, "JobFilter": filter,
		"ScheduleSpec": `{"cron":"@monthly","job":` + spec + `}`,
		"BulkSpec":     `{"action":"BULK_ACTION_DELETE","filter":` + filter + `}`,
	}
}

// own creates one object of each kind, and returns the jobs and a function that reads them all.
func (e *errand) own() (jobs []*job, read func() string) {
	e.work(worker.Config{Name: privateText, Slots: 4}, privateOperation) // its name is the result
	got(e.CreateBatch(e.ctx, client.Batch{ID: privateID})).or(e)
	spec := client.Job{Operation: privateOperation, Labels: labels("mark", privateText)}
	e.schedule(client.Schedule{ID: privateID, Cron: "@yearly", Job: spec})
	e.bulk(client.Bulk{
		ID: privateID, Action: pb.BulkAction_BULK_ACTION_RETRY,
		Filter: client.Filter{Labels: spec.Labels},
	})

	jobs = []*job{
		e.submit(spec), e.submit(spec, returns(worker.Fatal(errors.New(privateText)))),
		e.submit(spec, returns(worker.Snooze(time.Hour))),
	}
	for _, j := range jobs {
		j.end(1)
	}

	return jobs, func() string {
		return fmt.Sprint(jobs[0].whole(), jobs[1].whole(), jobs[2].whole(),
			got(e.Count(e.ctx, client.Filter{})).or(e), got(e.GetBatch(e.ctx, privateID)).or(e),
			got(e.GetSchedule(e.ctx, privateID)).or(e), got(e.ListBulks(e.ctx)).or(e))
	}
}

// survey calls every procedure for the jobs. It expects that those of operators and agents reject
// the caller, and lets judge decide about the others.
func (e *errand) survey(c *client.Conn, jobs []*job, judge func(procedure, reply) bool) {
	// What the caller creates would answer its later requests.
	var first, last []procedure
	for _, p := range procedures() {
		if p.is("Create", "Start") {
			last = append(last, p)
		} else {
			first = append(first, p)
		}
	}

	for _, p := range append(first, last...) {
		for i, j := range jobs {
			if i > 0 && (!p.forTenants() || !p.has("job_id", "job_ids", "filter")) {
				break
			}

			r := got(p.call(e.ctx, c, p.request(aimedAt(j)))).or(e)
			kept := p.denied(r)
			if p.forTenants() {
				// An invalid request would prove nothing: give its fields values in aimedAt.
				kept = judge(p, r) && r.code != "invalid_argument" && r.code != "resource_exhausted"
			}
			e.expect(kept, "%v responded with %.400q", p, r.body)
		}
	}
}

// isEmpty reports whether a response has no list and no count of jobs.
func isEmpty(r reply) bool {
	return !strings.Contains(r.body, "[") && !strings.Contains(r.body, `"jobs"`)
}

// surveyProcedures asks every procedure for a tenant's data, with API keys that lack the right.
func surveyProcedures(e *errand) {
	jobs, read := e.own()
	stranger := e.newKey(e.neighbor("other").tenant, scopeRead, scopeSubmit)
	before := read()
	reveals := func(r reply) bool {
		return strings.Contains(r.body, privateText) || strings.Contains(r.body, privateOperation)
	}

	e.survey(e.dial(stranger, ""), jobs, func(p procedure, r reply) bool {
		if p.has("job_id", "batch_id", "id") && !p.is("Create", "Start", "StreamService") {
			return r.code == "not_found" && !reveals(r)
		}
		return !reveals(r) && (!p.is("Count", "List") || isEmpty(r))
	})
	e.survey(e.dial(stranger, e.tenant), jobs, func(p procedure, r reply) bool {
		return !reveals(r) && (r.code != "" || p.is("StreamService", "ReportOutbox"))
	})

	// The workers' API key may do nothing else, and an operator's cannot change settings.
	workers := e.dial(e.keys[keyWorker], e.tenant)
	operator := e.dial(e.newKey("", pb.Scope_SCOPE_OPERATE), e.tenant)
	for _, p := range procedures() {
		denies := func(c *client.Conn) {
			r := got(p.call(e.ctx, c, p.request(aimedAt(jobs[0])))).or(e)
			e.expect(p.denied(r), "%v responded with %.400q", p, r.body)
		}
		if !p.is("WorkerService", "FleetService", "StreamService") {
			denies(workers)
		}
		if p.is("Create", "Update", "Submit", "KeyService", "DeletionService", "ReadBackup") {
			denies(operator)
		}
	}

	// The owner's responses show that the requests can reach the data.
	e.survey(e.dial(e.newKey(e.tenant, scopeRead), ""), jobs[:1], func(p procedure, r reply) bool {
		if !p.reads() {
			return r.code == "permission_denied"
		}
		return r.code == "" && (reveals(r) || !p.is("GetJob", "ListJobs", "WaitJob"))
	})
	equal(e, "the owner's data", read(), before)

	e.survey(e.dial(e.newKey(e.tenant, scopeSubmit), ""), jobs, func(p procedure, r reply) bool {
		denied := r.code == "permission_denied"
		return !strings.Contains(r.body, privateText) && denied == (p.reads() && !p.is("GetUsage"))
	})
}
