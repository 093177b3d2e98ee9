package tenantcmd

import (
	"fmt"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// warnOfReservation warns if the workers of the tenant's cell cannot keep its reservation. This is
// not an error, because more workers may be about to start.
func warnOfReservation(a *cli.App, t *pb.Tenant) {
	if t.GetReservationInteractive()+t.GetReservationBatch() > 0 {
		noteWarnings(a, reservationWarnings(t, a.CellStatus(t.GetCell())))
	}
}

// reservationWarnings compares the reservations in each class that the tenant has reserved with the
// class's own slots. It cannot do so if the cell has no workers or cost is not slot time.
func reservationWarnings(t *pb.Tenant, st *pb.GetStatusResponse) (all []string) {
	unit, slots := cli.UnitOf(st.GetCostUnit()), int64(0)
	for _, c := range st.GetClasses() {
		slots += c.GetNominal()
	}
	if !unit.Slots() || slots == 0 {
		return nil
	}
	for _, c := range st.GetClasses() {
		own := reservationOf(t, c.GetClass())
		// The cell may not have received the new policy yet.
		if total := max(own, c.GetReserved()); own > 0 && total > float64(c.GetNominal()) {
			all = append(all, fmt.Sprintf("the cell cannot keep this reservation: its tenants reserve "+
				"%s for %s jobs, but that class has %d of the %d slots; add workers or reserve less",
				unit.Rate(total), cli.ClassText(c.GetClass()), c.GetNominal(), slots))
		}
	}
	return all
}
