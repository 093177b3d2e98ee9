package tracing

import (
	"context"
	"testing"

	"connectrpc.com/connect"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

const ids = "-0123456789abcdef0123456789abcdef-0123456789abcdef-"

func TestOffCostsNothing(t *testing.T) {
	job := &fairleadv1.JobSpec{Operation: "op"}
	ctx := WithParent(t.Context(), "00"+ids+"01")
	allocations := testing.AllocsPerRun(10, func() {
		StartSubmission(ctx, Tracer(nil), "acme", job).End(0, "id", nil)
	})
	if allocations != 0 || job.GetTraceparent() != "" {
		t.Fatalf("%v allocations, traceparent %q", allocations, job.GetTraceparent())
	}
}

func TestHeaderIsOfTheFirstSampledJob(t *testing.T) {
	for name, c := range map[string]struct {
		jobs []string
		want string
	}{
		"none":          {[]string{"", "nonsense", "00" + ids + "00"}, ""},
		"the second":    {[]string{"00" + ids + "00", "00" + ids + "01"}, "00" + ids + "01"},
		"later version": {[]string{"01" + ids + "01-a\nb"}, "00" + ids + "01"},
	} {
		req := connect.NewRequest(&fairleadv1.SubmitBatchRequest{})
		for _, traceparent := range c.jobs {
			req.Msg.Jobs = append(req.Msg.Jobs, &fairleadv1.JobSpec{Traceparent: traceparent})
		}
		other := WithParent(t.Context(), "00-ffffffffffffffffffffffffffffffff-ffffffffffffffff-01")
		_, err := Interceptor()(func(
			context.Context, connect.AnyRequest,
		) (connect.AnyResponse, error) {
			return connect.NewResponse(&fairleadv1.SubmitBatchResponse{}), nil
		})(other, req)
		if got := req.Header().Get(Header); got != c.want || err != nil {
			t.Errorf("%s: header %q, want %q; error %v", name, got, c.want, err)
		}
	}
}
