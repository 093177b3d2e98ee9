package client

import (
	"errors"
	"testing"
	"time"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func TestEmptyConditionsAreRejected(t *testing.T) {
	c, ctx := new(Client), t.Context() // it must not make a call
	for _, f := range []Filter{
		{States: []fairleadv1.JobState{}},
		{Labels: map[string]string{}},
		{OlderThan: -time.Second},
		{NewerThan: -time.Second},
	} {
		errs := make([]error, 6)
		_, errs[0] = c.Count(ctx, f)
		_, errs[1] = c.CancelAll(ctx, f, nil)
		_, errs[2] = c.RetryAll(ctx, f, nil)
		_, errs[3] = c.StartBulk(ctx, Bulk{Filter: f})
		_, errs[4] = c.Failures(ctx, f)
		for _, err := range c.List(ctx, f) {
			errs[5] = err
		}

		for i, err := range errs {
			if !errors.Is(err, ErrInvalid) {
				t.Errorf("call %d with %+v: %v", i, f, err)
			}
		}
	}
}
