package tenantcmd

import (
	"fmt"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/placement/fleet"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// reserver is a tenant or an organization.
type reserver interface {
	GetReservationInteractive() float64
	GetReservationBatch() float64
}

// warnOfReservation warns if the workers of a cell cannot keep a reservation, unless the server's
// warnings say so. A development server does not check. The empty name means the only cell.
func warnOfReservation(a *cli.App, t reserver, cellName string, warnings []string) {
	warned := slices.ContainsFunc(warnings, func(w string) bool {
		return strings.HasPrefix(w, fleet.ShortagePrefix)
	})
	if !warned && t.GetReservationInteractive()+t.GetReservationBatch() > 0 {
		noteWarnings(a, reservationWarnings(t, a.CellStatus(cellName)))
	}
}

// reservationWarnings compares the reservations in each class that t has reserved with the
// class's own slots. It cannot do so if the cell has no workers or cost is not slot time.
func reservationWarnings(t reserver, st *pb.GetStatusResponse) (all []string) {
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
