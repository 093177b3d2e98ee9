package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	rpc "github.com/fairlead/fairlead/proto/fairlead/v1/fairleadv1connect"
)

// faultyRestores fails for one tenant or cell.
type faultyRestores struct {
	rpc.RestoreServiceClient // for the calls that no test makes

	victim   string
	code     connect.Code
	inChecks bool
}

func (f faultyRestores) BeginRestore(
	_ context.Context, req *pb.BeginRestoreRequest,
) (*pb.BeginRestoreResponse, error) {
	affected := f.victim == req.GetSpec().GetTenant() || f.victim == req.GetSpec().GetCell()
	if affected && (f.inChecks || !req.GetDryRun()) {
		return nil, connect.NewWireError(f.code, errors.New("broken"))
	}
	return &pb.BeginRestoreResponse{Classes: []pb.Class{pb.Class_CLASS_BATCH}}, nil
}

func TestRestoreContinuesPastFailures(t *testing.T) {
	for _, test := range []struct {
		victim   string
		code     connect.Code
		restored int
		exit     failure.Code
	}{
		{"t00", connect.CodeInternal, 89, failure.Failed},
		{"t00", connect.CodeUnavailable, 89, failure.Unreachable},
		{"cell-0", connect.CodeUnavailable, 60, failure.Unreachable},
	} {
		for _, inChecks := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				r := &cellRestore{cellRestoreFlags: &cellRestoreFlags{}, session: &cli.Session{
					App:      &cli.App{Err: io.Discard, Now: time.Now, Yes: true},
					Out:      &output.Printer{Out: io.Discard, Format: output.FormatTable},
					Restores: faultyRestores{victim: test.victim, code: test.code, inChecks: inChecks},
					Timeout:  time.Second,
				}}
				for i := range 90 {
					row := planRow(nil, fmt.Sprintf("t%02d", i))
					row.Cell = fmt.Sprint("cell-", i%3)
					r.addRows(row)
				}

				began := time.Now()
				p := failure.Explain(r.execute(t.Context()))
				if p == nil || p.Code != test.exit || !strings.Contains(p.What, "failed: t00") {
					t.Errorf("%+v: the restore ends with %v", test, p)
				}
				if n := r.count(restoreEmptied); n != test.restored || time.Since(began) > 3*restoreOutageMax {
					t.Errorf("%+v: %d tenants are served after %v", test, n, time.Since(began))
				}
			})
		}
	}
}
