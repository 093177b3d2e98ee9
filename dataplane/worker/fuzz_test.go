package worker

import "testing"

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
