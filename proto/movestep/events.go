package movestep

import (
	"strings"

	"github.com/fairlead/fairlead/migrate"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// EventText describes an event in the words of the steps. The API calls a cutover a commit, which
// is recorded once the class has been drained.
func EventText(e *pb.MigrationEvent) string {
	switch kind, rest, _ := strings.Cut(e.GetWhat(), " "); kind {
	case migrate.EventCommit.String():
		return "drain and cut over " + rest
	case migrate.EventReverseCommit.String():
		return "drain and return " + rest
	default:
		return e.GetWhat()
	}
}
