package jobtable

import (
	"fmt"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// TimeoutChange describes the last retry that changed a job's execution timeout. It is empty if no
// retry did.
func TimeoutChange(j *pb.Job) string {
	if j.GetExecutionTimeoutSinceAttempt() == 0 {
		return ""
	}
	return fmt.Sprintf("from %s to %s, by a retry before attempt %d",
		display.Duration(j.GetPreviousExecutionTimeout().AsDuration()),
		display.Duration(j.GetExecutionTimeout().AsDuration()), j.GetExecutionTimeoutSinceAttempt())
}
