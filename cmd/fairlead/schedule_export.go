package main

import (
	"context"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// schedules is the part of tenant export that has the tenant's schedules.
func (x *export) schedules(ctx context.Context) error {
	doing := "export the schedules of " + x.tenant
	return exportPages(ctx, x, "schedule", func(token string) ([]*fairleadv1.Schedule, string, error) {
		resp, err := endure(ctx, x.app, x.own, leavingPatience, true, doing,
			x.own.schedules.ListSchedules,
			&fairleadv1.ListSchedulesRequest{PageSize: pageSizeMax, PageToken: token})
		return resp.GetSchedules(), resp.GetNextPageToken(), err
	})
}
