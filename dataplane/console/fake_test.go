package console

import (
	"context"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/fairlead/fairlead/cell"
)

const markup = `"'><x-evil a=b>`

// fakeAPI implements every method of the schema. It returns the configured response, or else a
// random message with markup in every string.
type fakeAPI struct {
	mu      sync.Mutex
	random  *rand.Rand               // nil for empty messages
	texts   map[string]string        // replace the markup in the fields with these names
	answers map[string]proto.Message // by the method's name; nil for unavailable
	changes []proto.Message          // requests with side effects
	tenants []string                 // the tenants named in calls
}

func (f *fakeAPI) answer(method string, m proto.Message) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.answers == nil {
		f.answers = map[string]proto.Message{}
	}
	f.answers[method] = m
}

func (f *fakeAPI) Do(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	name := protoreflect.FullName(strings.ReplaceAll(r.URL.Path[1:], "/", "."))
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(name)
	method, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, err
	}
	request := dynamicpb.NewMessage(method.Input())
	body, _ := io.ReadAll(r.Body)
	if err := proto.Unmarshal(body, request); err != nil {
		return nil, err
	}
	options, _ := method.Options().(*descriptorpb.MethodOptions)
	dry := method.Input().Fields().ByName("dry_run")
	if options.GetIdempotencyLevel() != descriptorpb.MethodOptions_NO_SIDE_EFFECTS &&
		(dry == nil || !request.Has(dry)) {
		f.changes = append(f.changes, request)
	}
	f.tenants = append(f.tenants, r.Header.Values(string(headerTenant))...)

	answer, told := f.answers[string(name.Name())]
	if !told {
		answer = dynamicpb.NewMessage(method.Output())
		f.fill(answer.ProtoReflect())
	}
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/proto")
	if answer == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	body, err = proto.Marshal(answer)
	w.Body.Write(body)
	return w.Result(), err
}

func (f *fakeAPI) fill(m protoreflect.Message) {
	for i := range m.Descriptor().Fields().Len() {
		switch field := m.Descriptor().Fields().Get(i); {
		case f.random == nil || f.random.IntN(4) == 0:
		case field.IsMap():
			entries := m.Mutable(field).Map()
			key := f.value(field.MapKey().Default()).MapKey()
			entries.Set(key, f.value(entries.NewValue()))
		case field.IsList():
			list := m.Mutable(field).List()
			for range 1 + f.random.IntN(2) {
				list.Append(f.value(list.NewElement()))
			}
		case f.texts[string(field.Name())] != "" && field.Kind() == protoreflect.StringKind:
			m.Set(field, protoreflect.ValueOf(f.texts[string(field.Name())]))
		case field.Enum() != nil: // one of a later release, too
			n := f.random.IntN(field.Enum().Values().Len() + 1)
			m.Set(field, protoreflect.ValueOf(protoreflect.EnumNumber(n)))
		default:
			m.Set(field, f.value(m.NewField(field)))
		}
	}
}

func (f *fakeAPI) value(zero protoreflect.Value) protoreflect.Value {
	switch v := zero.Interface().(type) {
	case protoreflect.Message:
		f.fill(v)
	case string:
		return protoreflect.ValueOf(markup)
	case []byte:
		return protoreflect.ValueOf([]byte("\xff" + markup))
	case bool:
		return protoreflect.ValueOf(true)
	case int32:
		return protoreflect.ValueOf(f.random.Int32N(4))
	case int64:
		return protoreflect.ValueOf(f.random.Int64N(5000))
	case float64:
		return protoreflect.ValueOf(f.random.Float64() * 50)
	}
	return zero
}

func (f *fakeAPI) caller(tenant cell.TenantID, scopes ...string) Caller {
	return Caller{
		Name: markup, Tenant: tenant, Scopes: scopes, HTTP: f, URL: "http://api.invalid",
		RecordView: func(context.Context, cell.TenantID, string, string) error { return nil },
	}
}

func request(t *testing.T, as Caller, method, target string) *http.Request {
	path, query, _ := strings.Cut(strings.TrimPrefix(target, Prefix), "?")
	r := httptest.NewRequestWithContext(WithCaller(t.Context(), as), method, Prefix+path, nil)
	r.URL.RawQuery = query
	return r
}

func serve(c *Console, r *http.Request) (status int, body string) {
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}
