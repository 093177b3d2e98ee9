package users

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/fairlead/fairlead/dataplane/client"
)

// A procedure is a method of the API. The list comes from the schema, so it includes every new one.
type procedure struct{ protoreflect.MethodDescriptor }

func procedures() []procedure {
	var all []procedure
	protoregistry.GlobalFiles.RangeFilesByPackage("fairlead.v1",
		func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				methods := file.Services().Get(i).Methods()
				for k := range methods.Len() {
					all = append(all, procedure{methods.Get(k)})
				}
			}
			return true
		})
	slices.SortFunc(all, func(a, b procedure) int { return cmp.Compare(a.String(), b.String()) })
	return all
}

func (p procedure) String() string { return string(p.Parent().Name() + "/" + p.Name()) }

// is reports whether the name of the method or of its service starts with one of the words.
func (p procedure) is(words ...string) bool {
	return slices.ContainsFunc(words, func(word string) bool {
		return strings.HasPrefix(string(p.Name()), word) || strings.HasPrefix(p.String(), word)
	})
}

// has reports whether the request has one of the fields.
func (p procedure) has(fields ...protoreflect.Name) bool {
	return slices.ContainsFunc(fields, func(name protoreflect.Name) bool {
		return p.Input().Fields().ByName(name) != nil
	})
}

// request returns a request in JSON. The values are JSON too, by the name of a field or else of its
// message type.
func (p procedure) request(values map[string]string) string {
	var members []string
	for i := range p.Input().Fields().Len() {
		field := p.Input().Fields().Get(i)
		value := values[string(field.Name())]
		if value == "" && field.Message() != nil {
			value = values[string(field.Message().Name())]
		}
		if field.Kind() == protoreflect.Uint64Kind {
			continue // a stream's id names no object
		}
		if value != "" && field.IsList() {
			value = "[" + value + "]"
		}
		if value != "" {
			members = append(members, fmt.Sprintf("%q:%s", field.Name(), value))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// A reply is the body of a response, and the code of its error if it has one.
type reply struct{ code, body string }

// call sends one request in the Connect protocol.
func (p procedure) call(ctx context.Context, c *client.Conn, body string) (reply, error) {
	contentType := "application/json"
	if p.IsStreamingClient() || p.IsStreamingServer() {
		contentType = "application/connect+json"
		body = string([]byte{0, 0, 0, byte(len(body) >> 8), byte(len(body))}) + body
	}

	ctx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	url := fmt.Sprint(c.URL, "/", p.Parent().FullName(), "/", p.Name())
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return reply{}, err
	}
	request.Header.Set("Content-Type", contentType)
	response, err := c.HTTP.Do(request)
	if err != nil {
		return reply{}, fmt.Errorf("%v: %w", p, err)
	}
	data, err := io.ReadAll(response.Body)
	r := reply{body: string(data)}

	// A stream has its error in its last message.
	if response.StatusCode != http.StatusOK || strings.Contains(r.body, `{"error":{`) {
		_, rest, _ := strings.Cut(r.body, `"code":"`)
		code, _, _ := strings.Cut(rest, `"`)
		r.code = cmp.Or(code, response.Status)
	}
	return r, errors.Join(err, response.Body.Close())
}
