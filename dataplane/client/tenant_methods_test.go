package client

import (
	"context"
	"net/http"
	"reflect"
	"slices"
	"testing"
)

// tenantRecorder fails every request and records the tenant that it names.
type tenantRecorder struct{ tenants []string }

func (r *tenantRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.tenants = append(r.tenants, req.Header.Get(headerTenant))
	return nil, ErrClosed // which is not retried
}

// A method that bypassed call and send would silently act for the parent client's tenant.
func TestEveryMethodActsForItsTenant(t *testing.T) {
	recorder := &tenantRecorder{}
	c, err := New(Config{
		Addr: "127.0.0.1:1", Tenant: "parent", HTTPClient: &http.Client{Transport: recorder},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for tenant, want := range map[string][]string{"acme": {"acme"}, "": nil} {
		for m, method := range reflect.ValueOf(c.ForTenant(tenant)).Methods() {
			if m.Type.NumIn() < 2 || m.Type.In(1) != reflect.TypeFor[context.Context]() {
				continue
			}
			recorder.tenants = nil
			callWithSampleArguments(t.Context(), method)
			if !slices.Equal(recorder.tenants, want) {
				t.Errorf("%s for %q sent requests for %q", m.Name, tenant, recorder.tenants)
			}
		}
	}
}

func callWithSampleArguments(ctx context.Context, method reflect.Value) {
	samples := []any{ctx, []Job{{}}, []string{"job_00000000-0000-7000-8000-000000000001"}}
	var args []reflect.Value
	for parameter := range method.Type().Ins() {
		arg := reflect.Zero(parameter)
		for _, sample := range samples {
			if reflect.TypeOf(sample).AssignableTo(parameter) {
				arg = reflect.ValueOf(sample)
			}
		}
		args = append(args, arg)
	}
	if result := method.Call(args)[0]; result.Kind() == reflect.Func {
		for range result.Seq2() {
			return // an iterator sends its request on first use
		}
	}
}
