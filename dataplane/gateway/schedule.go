package gateway

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/fairlead/fairlead/cell"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// What makes a schedule submit jobs needs the scope submit, or admin, with which manifests are
// applied. An operator may stop a schedule and let it go on.
var (
	needToCreateSchedule = need{
		permission: cell.PermissionSubmit, or: cell.PermissionAdmin, tenant: true, creates: true,
	}
	needToPauseSchedule = need{
		permission: cell.PermissionSubmit, tenant: true, operator: true, bytesMax: namedBytesMax,
	}
)

func needToEditSchedule(bytesMax int64, units int) need {
	return need{
		permission: cell.PermissionSubmit, or: cell.PermissionAdmin, tenant: true,
		bytesMax: bytesMax, units: units,
	}
}

func needToReadSchedules(units int) need {
	return need{
		permission: cell.PermissionRead, tenant: true, operator: true, bytesMax: namedBytesMax,
		units: units,
	}
}

// namesSchedule reports whether c is about a schedule that exists, in a lane that c does not say.
func namesSchedule(c *call) bool {
	return c.service == fairleadv1connect.ScheduleServiceName &&
		c.request.URL.Path != fairleadv1connect.ScheduleServiceCreateScheduleProcedure &&
		c.request.URL.Path != fairleadv1connect.ScheduleServiceListSchedulesProcedure
}

// mergeCreateSchedule creates a schedule of a tenant whose lanes move or are apart. Its id must be
// free in both lanes, so the home of the other class is asked first, by a dry run.
func mergeCreateSchedule(
	ctx context.Context, req *fairleadv1.CreateScheduleRequest,
) (*fairleadv1.CreateScheduleResponse, error) {
	e, err := errandOf(ctx)
	if err != nil {
		return nil, err
	}
	class, other := cell.ClassInteractive, cell.ClassBatch
	if req.GetSpec().GetJob().GetClass() == fairleadv1.Class_CLASS_BATCH {
		class, other = other, class
	}
	if e.first != nil {
		e.refuse(e.by, e.notice.class)
	}
	probe := proto.CloneOf(req)
	probe.DryRun = true
	ask := askCell[fairleadv1.CreateScheduleRequest, fairleadv1.CreateScheduleResponse]
	for {
		if e.lane().Apart() {
			to, err := e.target(ctx, other)
			if err != nil {
				return nil, err
			}
			if _, s, err := ask(ctx, e, to, probe, nil); err != nil && !s.refused {
				return nil, err
			} else if s.refused && s.notice.class == other {
				e.refuse(to, other)
				continue
			}
		}
		to, err := e.target(ctx, class)
		if err != nil {
			return nil, err
		}
		resp, s, err := ask(ctx, e, to, req, nil)
		if !s.refused {
			return resp, err
		}
		e.refuse(to, class)
	}
}
