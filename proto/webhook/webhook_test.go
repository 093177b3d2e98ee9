package webhook_test

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/fairlead/fairlead/proto/webhook"
)

const secret = "0123456789abcdef"

// The expected signature was computed with openssl dgst -sha256 -hmac.
func TestVerify(t *testing.T) {
	now, body, h := time.Unix(1_800_000_000, 0), []byte("{}"), http.Header{}
	webhook.Sign(h, []byte(secret), "job_1", now, body)
	if got := h.Get(webhook.HeaderSignature); got != "v1,oJATldo+TWHOZqwMpvtCMwNuy2LCw4SANY6JCvdvmNE=" {
		t.Errorf("the signature is %s", got)
	}
	with := func(name, value string) http.Header {
		changed := h.Clone()
		changed.Set(name, value)
		return changed
	}
	for name, c := range map[string]struct {
		h            http.Header
		secret, body string
		late         time.Duration
		want         error
	}{
		"as signed":    {h, secret, "{}", webhook.Tolerance, nil},
		"in base64":    {h, "whsec_MDEyMzQ1Njc4OWFiY2RlZg==", "{}", 0, nil},
		"among others": {with(webhook.HeaderSignature, "v1,x "+h.Get(webhook.HeaderSignature)), secret, "{}", 0, nil},
		"other body":   {h, secret, "{ }", 0, webhook.ErrSignature},
		"other secret": {h, secret + "0", "{}", 0, webhook.ErrSignature},
		"other id":     {with(webhook.HeaderID, "job_2"), secret, "{}", 0, webhook.ErrSignature},
		"other time":   {with(webhook.HeaderTimestamp, "1800000001"), secret, "{}", 0, webhook.ErrSignature},
		"no headers":   {http.Header{}, secret, "{}", 0, webhook.ErrSignature},
		"too late":     {h, secret, "{}", webhook.Tolerance + time.Second, webhook.ErrTime},
		"too early":    {h, secret, "{}", -webhook.Tolerance - time.Second, webhook.ErrTime},
	} {
		if err := webhook.Verify(c.h, c.secret, now.Add(c.late), []byte(c.body)); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	f.Add(secret, "1", "v1,AAAA")
	f.Add("whsec_!", "", "")
	f.Fuzz(func(t *testing.T, secret, at, signature string) {
		h := http.Header{webhook.HeaderTimestamp: {at}, webhook.HeaderSignature: {signature}}
		if webhook.Verify(h, secret, time.Unix(1, 0), nil) == nil {
			t.Error("a made-up signature is accepted")
		}
	})
}
