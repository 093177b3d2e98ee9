package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"
)

// These workloads measure client programs other than the Go SDK.

const (
	bulkFileBytes = 31 << 20
	// drivers is relative to this directory, like the default of -fairlead.
	drivers = "../sdk/drivers/"
)

// program returns the command for a client program that uses one of f's API keys.
func (f *fairlead) program(ctx context.Context, key, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cfg := f.config(key)
	cmd.Env = []string{
		"HOME=" + f.server.dir, "PATH=" + os.Getenv("PATH"), "PYTHONPATH=../../dataplane/python/src",
		"FAIRLEAD_ADDR=" + cfg.Addr, "FAIRLEAD_CA_FILE=" + cfg.CAFile,
		"FAIRLEAD_TOKEN=" + string(cfg.Token),
	}
	return cmd
}

// submitBulkFile measures the command that submits a bulk file, from its start to its exit.
func submitBulkFile(ctx context.Context, o options, q queue) (figures, error) {
	f, ok := q.(*fairlead)
	if !ok {
		return nil, errors.ErrUnsupported
	}

	var file bytes.Buffer
	for file.Len() < bulkFileBytes {
		fmt.Fprintf(&file, "{\"payload\":{\"json\":%s}}\n", o.payload(0))
	}
	path := filepath.Join(f.server.dir, "jobs.jsonl")
	if err := os.WriteFile(path, file.Bytes(), 0o600); err != nil {
		return nil, err
	}

	var stderr bytes.Buffer
	cmd := f.program(ctx, tenantName(0), o.binary,
		"job", "submit", operation, "--batch-file", path, "-o", "name")
	cmd.Stderr = &stderr
	began := time.Now()
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, &stderr)
	}
	return figures{"time": time.Since(began).Seconds()}, nil
}

// drainBy is drain with a worker in another language. command is its interpreter and script.
func drainBy(command ...string) measurement {
	return func(ctx context.Context, o options, q queue) (figures, error) {
		f, ok := q.(*fairlead)
		if !ok {
			return nil, errors.ErrUnsupported
		}
		if err := fill(ctx, o, q, o.backlog); err != nil {
			return nil, err
		}
		settle(q)

		var stderr bytes.Buffer
		cmd := f.program(ctx, "worker", command[0], command[1:]...)
		cmd.Args = append(cmd.Args, strconv.Itoa(workerSlots), strconv.Itoa(o.backlog))
		cmd.Stderr = &stderr
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			return nil, err
		}

		began := time.Now()
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		drained := bufio.NewScanner(stdout).Scan()
		took := time.Since(began)

		_ = cmd.Process.Kill() // it may have ended already
		if err := cmd.Wait(); !drained {
			return nil, fmt.Errorf("the worker ended early: %w\n%s", err, &stderr)
		}
		return figures{"rate": float64(o.backlog) / took.Seconds()}, nil
	}
}
