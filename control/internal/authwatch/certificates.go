package authwatch

import (
	"maps"
	"slices"
	"time"

	"github.com/fairlead/fairlead/cell"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/problem"
)

// gossipPrecision is the step to which gossip rounds an expiry down.
const gossipPrecision = time.Hour

// certificate is the one that a gateway presents to its clients. They refuse an expired one during
// the handshake, so there is no call to count.
type certificate struct{ expires, reported cell.Instant }

func (w *Watch) noteCertificate(now cell.Instant, gateway string, r *pb.GatewayReport) {
	delete(w.certificates, gateway)

	// A far expiry, such as in the year 9999, does not fit in an Instant.
	if at := r.GetCertificateExpireTime(); at != nil && at.AsTime().Before(now.Time()) {
		w.certificates[gateway] = certificate{cell.InstantOf(at.AsTime()), now}
	}
}

// ExpiredCertificates returns a problem for each running agent that has an expired certificate. An
// agent whose certificate for the cluster has expired cannot report, so members come from gossip.
func (w *Watch) ExpiredCertificates(now cell.Instant, members []*pb.Member) (all []*pb.Problem) {
	details := map[string]string{}
	for name, c := range w.certificates { // order-free: sorted below
		if within(recent, c.reported, now) {
			details[name] = "clients have refused it since " + timeText(c.expires) +
				": replace its tls-cert-file and tls-key-file"
		}
	}
	for _, m := range members {
		at := m.GetCertificateExpireTime()
		surelyExpired := at != nil && at.AsTime().Add(gossipPrecision).Before(now.Time())
		if m.GetState() == "alive" && surelyExpired {
			details[m.GetName()] = "clients and agents refuse it: create a new one with " +
				"fairlead tls cert, copy it to the agent's tls-dir, and send SIGHUP"
		}
	}

	for _, name := range slices.Sorted(maps.Keys(details)) {
		all = append(all, problem.Of(problem.ExpiredCertificates, problem.Critical,
			&pb.ProblemSubject{Agent: name, Detail: details[name]}))
	}
	return all
}
