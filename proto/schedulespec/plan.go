package schedulespec

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/schedule"
	"github.com/fairlead/fairlead/cell/tenancy"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/timezone"
)

// PlanSpreadDefault is the spread of a plan's schedule that names none. Without it, all tenants of
// a time zone would fire in the same second.
const PlanSpreadDefault = 5 * time.Minute

// Definition is one schedule of a plan.
type Definition = pb.StoredPlanSchedules_Definition

// DecodePlan returns the definitions of a plan's schedules.
func DecodePlan(stored tenancy.PlanSchedules) (*pb.StoredPlanSchedules, error) {
	m := &pb.StoredPlanSchedules{}
	if err := proto.Unmarshal([]byte(stored), m); err != nil {
		return nil, fmt.Errorf("the plan's schedules are damaged: %w", err)
	}
	return m, nil
}

// EncodePlan is the inverse of [DecodePlan]. A plan without schedules is encoded as "".
func EncodePlan(m *pb.StoredPlanSchedules) (tenancy.PlanSchedules, error) {
	if len(m.GetSchedules()) == 0 {
		return "", nil
	}
	data, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return "", fmt.Errorf("encoding the plan's schedules: %w", err)
	}
	return tenancy.PlanSchedules(data), nil
}

// TenantRule returns the rule that a plan's schedule has for a tenant in the given time zone.
func TenantRule(
	spec *pb.ScheduleSpec, created cell.Instant, zone tenancy.TimeZone,
) (schedule.Rule, error) {
	r, err := StoredRule(spec, created)
	r.Spread = cmp.Or(r.Spread, PlanSpreadDefault)
	if err = cmp.Or(err, timezone.CheckName("time_zone", string(zone))); err == nil && zone != "" {
		r.Calendar = r.Calendar.In(timezone.Find(string(zone)))
	}
	return r, err
}
