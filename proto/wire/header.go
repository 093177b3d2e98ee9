package wire

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// HeaderPrefix starts the name of every header in this package. A gateway removes such headers from
// the requests that it forwards and from their responses, so that clients cannot forge them.
const HeaderPrefix = "Fairlead-"

// Headers that clients send to a gateway.
const (
	// HeaderTenant names the tenant that a platform or organization key acts for.
	HeaderTenant = "Fairlead-Tenant"
	// HeaderCell names the cell that a worker or an operator addresses.
	HeaderCell = "Fairlead-Cell"
)

// Headers that agents send to each other.
const (
	// HeaderCaller carries the caller that the gateway authenticated.
	HeaderCaller = "Fairlead-Caller"
	// HeaderNotLeader is 1 in a response if nothing was done because the agent is not the leader.
	HeaderNotLeader = "Fairlead-Not-Leader"
	// HeaderLeader accompanies HeaderNotLeader and names the leader, if it is known.
	HeaderLeader = "Fairlead-Leader"
	// HeaderEpochs carries the epochs that the gateway knows for the caller's lanes.
	HeaderEpochs = "Fairlead-Epochs"
	// HeaderLane carries a [Redirect].
	HeaderLane = "Fairlead-Lane"
	// HeaderLaneTenants carries [Redirect.Tenants].
	HeaderLaneTenants = "Fairlead-Lane-Tenants"
	// HeaderLaneForwarded is 1 in a worker's report that may name another cell's leases. The cell
	// must not tell the worker to stop those, and repeats the header to confirm that it did not.
	HeaderLaneForwarded = "Fairlead-Lane-Forwarded"
	// HeaderJobUnknown is 1 in the response to a platform worker's report that names a job which the
	// cell does not know. The gateway then looks for it in the other cells.
	HeaderJobUnknown = "Fairlead-Job-Unknown"
	// HeaderRefusal tells the gateway, which does not decode responses, that all or most of a
	// submission was rejected for lack of capacity.
	HeaderRefusal = "Fairlead-Refusal"
	// HeaderRefused carries a gateway's recent rejections to the cell that serves a status call.
	HeaderRefused = "Fairlead-Refused"
	// HeaderHits carries the number of a tenant's calls that a gateway rejected, by limit.
	HeaderHits = "Fairlead-Hits"
)

// EncodeTenant returns the value of [HeaderTenant].
func EncodeTenant(id cell.TenantID) string { return cell.EscapeID(string(id)) }

// DecodeTenant parses [HeaderTenant]. It also accepts bytes that EncodeTenant would have escaped.
// Its error is a *[cell.FieldError].
func DecodeTenant(value string) (cell.TenantID, error) {
	text, err := cell.UnescapeID(HeaderTenant, value)
	if err != nil {
		return "", err
	}
	return cell.ParseTenantID(HeaderTenant, text)
}

// EncodeCaller returns the value of [HeaderCaller]: JSON in unpadded base64url.
func EncodeCaller(c cell.Caller) (string, error) {
	data, err := json.Marshal(c)
	if err != nil {
		return "", fmt.Errorf("gateway: the caller %s: %w", c.Key, err)
	}
	return base64.RawURLEncoding.EncodeToString(data), nil
}

// DecodeCaller parses [HeaderCaller].
func DecodeCaller(value string) (cell.Caller, error) {
	data, err := base64.RawURLEncoding.DecodeString(value)
	if err != nil {
		return cell.Caller{}, fmt.Errorf("gateway: the header %s: %w", HeaderCaller, err)
	}
	var c cell.Caller
	if err := json.Unmarshal(data, &c); err != nil {
		return cell.Caller{}, fmt.Errorf("gateway: the header %s: %w", HeaderCaller, err)
	}
	if c.Key == "" {
		return cell.Caller{}, fmt.Errorf("gateway: the header %s names no key", HeaderCaller)
	}
	return c, nil
}

// EncodeEpochs returns the value of [HeaderEpochs]: "INTERACTIVE,BATCH". Epoch 0 means unknown.
func EncodeEpochs(epochs [2]cell.Epoch) string {
	const bytesMax = 2*20 + 1
	b := strconv.AppendUint(make([]byte, 0, bytesMax), uint64(epochs[0]), 10)
	return string(strconv.AppendUint(append(b, ','), uint64(epochs[1]), 10))
}

// DecodeEpochs parses [HeaderEpochs], which may be empty. Its error is a *[cell.FieldError].
func DecodeEpochs(value string) ([2]cell.Epoch, error) {
	if value == "" {
		return [2]cell.Epoch{}, nil
	}
	first, second, _ := strings.Cut(value, ",")
	interactive, badFirst := strconv.ParseUint(first, 10, 64)
	batch, badSecond := strconv.ParseUint(second, 10, 64)
	if cmp.Or(badFirst, badSecond) != nil {
		return [2]cell.Epoch{}, cell.Invalidf(HeaderEpochs,
			"give the epochs of the interactive and batch lanes, or none", "is %.40q", value)
	}
	return [2]cell.Epoch{cell.Epoch(interactive), cell.Epoch(batch)}, nil
}

// LaneLocation is the reason why a cell does not serve a lane. Higher values ask more of the
// gateway: one that looks for the lane elsewhere also waits there.
type LaneLocation uint8

// The locations of a lane, as one cell sees it.
const (
	LaneHere   LaneLocation = iota
	LaneMoving              // no cell serves it at the moment
	LaneBehind              // the gateway knows of a change that this cell has not seen yet
	LaneMoved               // another cell serves it
)

func (l LaneLocation) String() string { return [...]string{"here", "moving", "behind", "moved"}[l] }

// RedirectTenantsMax limits [Redirect.Tenants]. A later call reports the tenants that are left out.
const RedirectTenantsMax = 50

// Redirect tells a gateway that a cell did not serve a request, or some of its items, because of
// their lane. A cell also sends one when the caller's other lane is elsewhere and may have what was
// not found. The zero value means no redirect.
type Redirect struct {
	Location LaneLocation
	Class    cell.Class      // 0 for any
	Epoch    cell.Epoch      // 0 if the cell knows none
	Tenants  []cell.TenantID // owners of the affected leases in a platform worker's call
}

// Add merges one lane into r, keeping the highest location and epoch.
func (r *Redirect) Add(location LaneLocation, class cell.Class, epoch cell.Epoch) {
	if r.Location == LaneHere {
		*r = Redirect{Location: location, Class: class, Epoch: epoch, Tenants: r.Tenants}
		return
	}
	if r.Class != class {
		r.Class = 0
	}
	r.Location, r.Epoch = max(r.Location, location), max(r.Epoch, epoch)
}

// AddTenant adds an affected tenant, up to [RedirectTenantsMax].
func (r *Redirect) AddTenant(tenant cell.TenantID) {
	if len(r.Tenants) < RedirectTenantsMax && !slices.Contains(r.Tenants, tenant) {
		r.Tenants = append(r.Tenants, tenant)
	}
}

// EncodeRedirect sets [HeaderLane] to "LOCATION;CLASS;EPOCH", where CLASS may be "any", and
// [HeaderLaneTenants] to the escaped tenant IDs, separated by commas.
func EncodeRedirect(h http.Header, r Redirect) {
	if r.Location == LaneHere {
		return
	}
	class := "any"
	if r.Class != 0 {
		class = r.Class.String()
	}
	h.Set(HeaderLane, fmt.Sprintf("%v;%s;%d", r.Location, class, r.Epoch))
	if len(r.Tenants) == 0 {
		return
	}
	h.Set(HeaderLaneTenants, strings.Join(Each(r.Tenants, EncodeTenant), ","))
}

// DecodeRedirect returns false if h has no redirect that this release understands.
func DecodeRedirect(h http.Header) (Redirect, bool) {
	value := h.Get(HeaderLane)
	if value == "" {
		return Redirect{}, false
	}

	location, rest, _ := strings.Cut(value, ";")
	class, number, _ := strings.Cut(rest, ";")
	epoch, err := strconv.ParseUint(number, 10, 64)
	r := Redirect{Epoch: cell.Epoch(epoch)}
	for l := LaneMoving; l <= LaneMoved; l++ {
		if strings.EqualFold(l.String(), location) {
			r.Location = l
		}
	}

	for _, c := range cell.Classes() {
		if c.String() == class {
			r.Class = c
		}
	}

	if err != nil || r.Location == LaneHere || (r.Class == 0 && class != "any") {
		return Redirect{}, false
	}

	for name := range strings.SplitSeq(h.Get(HeaderLaneTenants), ",") {
		id, err := cell.UnescapeID(HeaderLaneTenants, strings.TrimSpace(name))
		if err == nil && id != "" {
			r.Tenants = append(r.Tenants, cell.TenantID(id))
		}
	}
	return r, true
}

// EncodeRefusal returns the value of [HeaderRefusal]: "JOBS;NANOSECONDS". The duration is how long
// the tenant's rate limit is certain to reject every new job, or 0.
func EncodeRefusal(jobs int, certain time.Duration) string {
	return fmt.Sprintf("%d;%d", jobs, certain)
}

// DecodeRefusal parses [HeaderRefusal]. It returns 0 jobs for a value that it does not understand.
func DecodeRefusal(value string) (jobs int64, certain time.Duration) {
	count, rest, _ := strings.Cut(value, ";")
	jobs, err := strconv.ParseInt(count, 10, 16)
	if err != nil || jobs < 1 {
		return 0, 0
	}
	nanoseconds, _ := strconv.ParseInt(rest, 10, 64) // 0 if it is not a number
	return jobs, max(0, time.Duration(nanoseconds))
}

// EncodeRefused returns the value of [HeaderRefused]: a GetStatusResponse that has only the rows,
// in unpadded base64url. It returns "" for no rows, and for rows with invalid UTF-8, because a
// status without them is more useful than an error.
func EncodeRefused(rows []*pb.RefusalCount) string {
	if len(rows) == 0 {
		return ""
	}
	data, err := proto.Marshal(&pb.GetStatusResponse{Refusals: rows})
	if err != nil {
		return ""
	}
	return base64.RawURLEncoding.EncodeToString(data)
}

// DecodeRefused parses [HeaderRefused]. It returns nil for a value that it does not understand.
func DecodeRefused(value string) []*pb.RefusalCount {
	data, err := base64.RawURLEncoding.DecodeString(value)
	m := &pb.GetStatusResponse{}
	if err != nil || proto.Unmarshal(data, m) != nil {
		return nil
	}
	return m.GetRefusals()
}

// EncodeHits returns the value of [HeaderHits]: a URL query that maps limits to counts.
func EncodeHits(hits map[tenancy.Limit]int64) string {
	query := url.Values{}
	for limit, n := range hits {
		query.Set(limit.String(), strconv.FormatInt(n, 10))
	}
	return query.Encode()
}

// DecodeHits parses [HeaderHits] and calls count for each limit that this release knows.
func DecodeHits(value string, count func(limit string, n int64)) {
	query, _ := url.ParseQuery(value) // it returns the pairs that it could parse
	for _, limit := range tenancy.LimitNames() {
		if n, err := strconv.ParseInt(query.Get(limit), 10, 32); err == nil && n > 0 {
			count(limit, n)
		}
	}
}
