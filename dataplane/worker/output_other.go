//go:build !unix

package worker

import (
	"io"
	"os/exec"
)

// programOutput leaves the copying to package exec on this platform, in no particular order.
type programOutput struct{}

func connectOutput(cmd *exec.Cmd, stdout, stderr io.Writer) (*programOutput, error) {
	cmd.Stdout, cmd.Stderr = stdout, stderr
	return &programOutput{}, nil
}

func (*programOutput) exited() {}

func (*programOutput) close() {}
