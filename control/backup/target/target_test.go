package target

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func noEnv(string) string { return "" }

// Open makes no request, so none of these names is resolved.
func TestInvalidTargets(t *testing.T) {
	const endpoint = "?endpoint=https://s3.invalid"
	for text, want := range map[string]string{
		"":                                  "is empty",
		"gs://bucket":                       "scheme",
		"s3://" + endpoint:                  "with a bucket",
		"s3://bucket":                       "needs an endpoint",
		"s3://bucket" + endpoint + "/path":  "needs an endpoint",
		"s3://bucket" + endpoint + "&a=b":   "parameter",
		"s3://id:hunter2@bucket" + endpoint: "contains credentials",
		"s3://b" + endpoint:                 "is invalid",
	} {
		_, err := Open("target", text, noEnv)
		if err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

type countingTransport struct{ requests *int }

func (c countingTransport) RoundTrip(*http.Request) (*http.Response, error) {
	*c.requests++
	return nil, errors.New("not sent")
}

func TestRequestsGoOnlyToTheEndpoint(t *testing.T) {
	requests := 0
	guard := oneEndpoint{
		&url.URL{Scheme: "https", Host: "s3.invalid:443"}, countingTransport{&requests},
	}
	for to, want := range map[url.URL]int{
		{Scheme: "https", Host: "s3.invalid"}:        1,
		{Scheme: "http", Host: "s3.invalid:443"}:     0,
		{Scheme: "https", Host: "s3.invalid:9000"}:   0,
		{Scheme: "https", Host: "bucket.s3.invalid"}: 0,

		{Scheme: "https", Host: "s3.us-east-1.amazonaws.com"}: 0,
	} {
		requests = 0
		//nolint:bodyclose // none
		if _, err := guard.RoundTrip(&http.Request{URL: &to}); requests != want {
			t.Errorf("%v: %d requests, %v", to, requests, err)
		}
	}
}

func TestHungDirectoryReleasesItsCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		hung := make(chan int)
		defer close(hung)
		_, err := untilDone(ctx, func() (int, error) { return <-hung, nil })
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}
