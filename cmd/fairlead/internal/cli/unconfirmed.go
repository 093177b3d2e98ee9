package cli

import (
	"strings"

	"github.com/fairlead/fairlead/cell/lib/text/display"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
)

// Unconfirmed returns the error for cells that have not confirmed a change, or nil.
func Unconfirmed(change string, cells []string) error {
	if len(cells) == 0 {
		return nil
	}
	return failure.New(failure.Unreachable, "the "+change+" is stored, but not confirmed by "+
		output.Safe(strings.Join(cells, ", "))).
		Because(display.Count(int64(len(cells)), "cell is", "cells are") +
			" unreachable or still applying it").
		Fix("the control plane keeps trying; run the command again to check, or see the cells " +
			"with: fairlead cell list")
}
