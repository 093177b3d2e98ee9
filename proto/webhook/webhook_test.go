package webhook_test

import (
	"encoding/base64"
	"errors"
	"net/http"
	"testing"
	"time"

	reference "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/fairlead/fairlead/proto/webhook"
)

const secret = "0123456789abcdef"

// The expected signature was computed with openssl dgst -sha256 -hmac.
func TestVerify(t *testing.T) {
	now, body, h := time.Unix(1_800_000_000, 0), []byte("{}"), http.Header{}
	webhook.Sign(h, []byte(secret), "job_1", now, body)
	got := h.Get(webhook.HeaderSignature)
	if got != "v1,oJATldo+TWHOZqwMpvtCMwNuy2LCw4SANY6JCvdvmNE=" {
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
		"as signed": {h, secret, "{}", webhook.Tolerance, nil},
		"in base64": {h, "whsec_MDEyMzQ1Njc4OWFiY2RlZg==", "{}", 0, nil},
		"among others": {
			with(webhook.HeaderSignature, "v1,x "+h.Get(webhook.HeaderSignature)),
			secret, "{}", 0, nil,
		},
		"other body":   {h, secret, "{ }", 0, webhook.ErrSignature},
		"other secret": {h, secret + "0", "{}", 0, webhook.ErrSignature},
		"other id":     {with(webhook.HeaderID, "job_2"), secret, "{}", 0, webhook.ErrSignature},
		"other time": {
			with(webhook.HeaderTimestamp, "1800000001"), secret, "{}", 0, webhook.ErrSignature,
		},
		"no headers": {http.Header{}, secret, "{}", 0, webhook.ErrSignature},
		"too late":   {h, secret, "{}", webhook.Tolerance + time.Second, webhook.ErrTime},
		"too early":  {h, secret, "{}", -webhook.Tolerance - time.Second, webhook.ErrTime},
	} {
		err := webhook.Verify(c.h, c.secret, now.Add(c.late), []byte(c.body))
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestReferenceLibraryAgrees(t *testing.T) {
	generated := webhook.NewSecret()
	if generated == webhook.NewSecret() {
		t.Error("two generated secrets are equal")
	}
	// The manual gives this conversion for a secret without the prefix.
	converted := webhook.SecretPrefix + base64.StdEncoding.EncodeToString([]byte(secret))
	for senders, receivers := range map[string]string{generated: generated, secret: converted} {
		key, badKey := webhook.Key(senders)
		library, err := reference.NewWebhook(receivers)
		if err := errors.Join(badKey, err); err != nil {
			t.Fatal(err)
		}
		now, body, h := time.Now(), []byte(`{"größe": 1}`), http.Header{}
		webhook.Sign(h, key, "job_1", now, body)
		if err := library.Verify(body, h); err != nil {
			t.Errorf("the library rejects the signature: %v", err)
		}
		if library.Verify([]byte("{}"), h) == nil {
			t.Error("the library accepts another body")
		}
		signature, err := library.Sign("job_1", now, body)
		h.Set(webhook.HeaderSignature, signature)
		if err := errors.Join(err, webhook.Verify(h, senders, now, body)); err != nil {
			t.Errorf("the library's signature is rejected: %v", err)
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
