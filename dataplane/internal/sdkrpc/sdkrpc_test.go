package sdkrpc

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"connectrpc.com/connect"

	public "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// Users add interceptors through Conn.Options, and those may assert the types of requests.
func TestInterceptorsSeeWhatThePublicClientsSend(t *testing.T) {
	compare(t, NewBatchServiceClient, public.NewBatchServiceClient)
	compare(t, NewBulkServiceClient, public.NewBulkServiceClient)
	compare(t, NewFleetServiceClient, public.NewFleetServiceClient)
	compare(t, NewJobServiceClient, public.NewJobServiceClient)
	compare(t, NewScheduleServiceClient, public.NewScheduleServiceClient)
	compare(t, NewTenantServiceClient, public.NewTenantServiceClient)
	compare(t, NewUsageServiceClient, public.NewUsageServiceClient)
	compare(t, NewWorkerServiceClient, public.NewWorkerServiceClient)
}

type constructor[C any] func(connect.HTTPClient, string, ...connect.ClientOption) C

func compare[S, P any](t *testing.T, newSDK constructor[S], newPublic constructor[P]) {
	t.Helper()
	for method := range reflect.TypeFor[S]().Methods() {
		got, want := intercept(t, newSDK, method.Name), intercept(t, newPublic, method.Name)
		if reflect.TypeOf(got) != reflect.TypeOf(want) {
			t.Errorf("%s: got request type %T, want %T", method.Name, got, want)
		}
		if got.Spec() != want.Spec() {
			t.Errorf("%s: got spec %+v, want %+v", method.Name, got.Spec(), want.Spec())
		}
	}
}

// intercept calls a method and returns the request that an interceptor sees. Nothing is sent.
func intercept[C any](
	t *testing.T, newClient constructor[C], name string,
) (seen connect.AnyRequest) {
	t.Helper()
	record := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc {
		return func(_ context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			seen = req
			return nil, errors.New("intercepted")
		}
	})
	client := newClient(nil, "http://fairlead.invalid/", connect.WithInterceptors(record))

	method := reflect.ValueOf(client).MethodByName(name)
	request := reflect.New(method.Type().In(1).Elem())
	method.Call([]reflect.Value{reflect.ValueOf(t.Context()), request})
	return seen
}
