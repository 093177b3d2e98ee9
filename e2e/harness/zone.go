package harness

import (
	"fmt"
	"time"
)

// NoonZone names a time zone where it is about noon, so that no day ends there during a test.
func NoonZone() string { return fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-12) }
