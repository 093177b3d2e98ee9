package worker

import (
	"testing"

	"google.golang.org/protobuf/proto"
)

func FuzzRetryAfter(f *testing.F) {
	f.Add("120")
	f.Add("Fri, 31 Dec 9999 23:59:59 GMT")
	f.Fuzz(func(t *testing.T, header string) {
		if wait := retryAfterDelay(header); wait < 0 || wait > retryAfterMax {
			t.Errorf("a wait of %v", wait)
		}
	})
}

func FuzzUsage(f *testing.F) {
	f.Add("tokens=812\ntokens = 1e300\ncompute=NaN\ntokens=-1")
	f.Fuzz(func(t *testing.T, text string) {
		var u usage
		u.addText(text, "\n")
		for _, amount := range u.used {
			if amount < 0 {
				t.Errorf("the job used %v", u.used)
			}
		}
	})
}

func FuzzWait(f *testing.F) {
	f.Add(`{"name":"pages","batch_ids":["import"],"timeout":"3600s"}`)
	f.Add(`{"name":"\ud800","job_ids":null}`)
	f.Fuzz(func(t *testing.T, text string) {
		if wait, err := parseWait([]byte(text)); err == nil {
			if _, err := proto.Marshal(wait); err != nil {
				t.Errorf("the wait would spoil its Report: %v", err)
			}
		}
	})
}
