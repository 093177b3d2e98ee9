package users

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/e2e/ledger"
	"github.com/fairlead/fairlead/proto/webhook"
)

// A hook is an errand's webhook receiver.
type hook struct {
	errand   *errand
	callback client.Callback

	mu     sync.Mutex
	bodies []string
	ids    map[string]bool
}

// receiver starts a receiver that responds with the statuses in turn, and then repeats the last.
func (e *errand) receiver(statuses ...int) *hook {
	const authorization, secondSecret = "Bearer of good news", "the next signing secret"
	h := &hook{errand: e, ids: map[string]bool{}}
	url := e.cluster.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		err = errors.Join(err, webhook.Verify(r.Header, webhookSecret, time.Now(), body))
		err = errors.Join(err, webhook.Verify(r.Header, secondSecret, time.Now(), body))
		e.expect(err == nil, "a webhook is not signed: %v", err)
		equal(e, "the authorization", r.Header.Get("Authorization"), authorization)

		h.mu.Lock()
		defer h.mu.Unlock()
		status := statuses[min(len(h.bodies), len(statuses)-1)]
		if status == http.StatusTooManyRequests {
			w.Header().Set("Retry-After", "3000")
		}
		w.Header().Set("Location", "/elsewhere")
		e.expect(r.URL.Path != "/elsewhere", "a webhook followed a redirect")
		w.WriteHeader(status)
		h.bodies, h.ids[r.Header.Get("Webhook-Id")] = append(h.bodies, string(body)), true
	}))
	h.callback = client.Callback{
		URL: url, Secret: webhookSecret, SecondSecret: secondSecret, Authorization: authorization,
	}
	return h
}

func (h *hook) requests() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.bodies)
}

// receives waits for n deliveries of one event, which must contain the texts.
func (h *hook) receives(n int, texts ...string) {
	e := h.errand
	e.within(patience, "the webhooks arrive", func() bool { return len(h.requests()) >= n })
	for _, text := range texts {
		e.expect(strings.Contains(h.requests()[0], text), "%s lacks %s", h.requests()[0], text)
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	equal(e, "deliveries and their IDs", [2]int{len(h.bodies), len(h.ids)}, [2]int{n, 1})
}

func deliverWebhooks(e *errand) {
	flaky := e.receiver(http.StatusTemporaryRedirect, http.StatusNotFound, http.StatusNoContent)
	gone, onCancel := e.receiver(http.StatusGone), e.receiver(http.StatusOK)
	onExpiry := e.receiver(http.StatusOK)
	expiring := e.submit(client.Job{Callback: onExpiry.callback, DeadlineAfter: time.Second})
	expiring.ends(ledger.Expired)
	e.submit(client.Job{Callback: onCancel.callback}).cancel()

	e.staff()
	j := e.submit(client.Job{Callback: flaky.callback, Labels: labels("color", "red")},
		fail, succeed)
	e.submit(client.Job{Callback: gone.callback, Retry: tries(2)}, fail)
	e.sleep(2 * leaseDuration)
	flaky.receives(3, j.ID, `"succeeded"`, `"red"`, `"`+e.tenant+`"`)
	gone.receives(1, `"failed"`, errFailure.Error())
	onCancel.receives(1, `"cancelled"`)
	onExpiry.receives(1, `"expired"`)
}

// keepWebhooks has one webhook that is not due before the upheaval, and one that waits for a retry.
func keepWebhooks(e *errand) {
	e.staff()
	future, busy := e.receiver(http.StatusOK), e.receiver(http.StatusTooManyRequests, http.StatusOK)
	done := e.receiver(http.StatusOK)
	j := e.submit(client.Job{Delay: time.Hour, Callback: future.callback})
	e.submit(client.Job{Callback: busy.callback})
	e.submit(client.Job{Callback: done.callback})
	e.sleep(promptly)
	for seen, err := range e.List(e.ctx, client.Filter{Operation: "fairlead.callback"}) {
		whole := got(e.Get(e.ctx, got(seen, err).or(e).GetId())).or(e)
		e.expect(!strings.Contains(fmt.Sprint(whole, j.get()), webhookSecret),
			"the API shows a webhook's secret")
	}

	e.until(upheaval)
	j.runNow()
	future.receives(1, j.ID)
	busy.receives(1)

	e.until(hour23)
	busy.receives(2)
	done.receives(1)
}
