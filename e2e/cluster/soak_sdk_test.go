package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/fairlead/fairlead/dataplane/client"
	"github.com/fairlead/fairlead/dataplane/worker"
	"github.com/fairlead/fairlead/e2e/harness"
)

// Each SDK has two programs in the soak test, which the variable SOAK_ROLE selects. The worker
// returns the SHA-256 digest of each payload. The producer reads a soakOrder from each line of its
// input, submits it, and prints a soakReply.

type soakOrder struct {
	Tenant  string `json:"tenant"`
	Key     string `json:"key"`
	Payload string `json:"payload"`
}

type soakReply struct {
	ID    string `json:"id"`
	Error string `json:"error"`
}

var digestOperation = client.Operation[string, string]{Name: "digest"}

func payloadDigest(payload string) string {
	return fmt.Sprintf("%x", sha256.Sum256([]byte(payload)))
}

// soakCommand returns the command for one SDK's producer or worker.
func soakCommand(t *testing.T, sdk, role string, cfg client.Config) *exec.Cmd {
	t.Helper()
	var cmd *exec.Cmd
	switch sdk {
	case "python":
		cmd = exec.CommandContext(t.Context(), "python3", "-B", "../sdk/drivers/soak.py")
		cmd.Env = []string{"PYTHONPATH=../../dataplane/python/src"}
	case "typescript":
		cmd = exec.CommandContext(t.Context(), "node", "../sdk/drivers/soak.mjs")
	default:
		cmd = harness.RoleCommand(t, "soak", nil)
	}

	cmd.Env = append(cmd.Env, "SOAK_ROLE="+role, "FAIRLEAD_ADDR="+cfg.Addr,
		"FAIRLEAD_CA_FILE="+cfg.CAFile, "FAIRLEAD_TOKEN="+string(cfg.Token))
	return cmd
}

// soakMain is the main function of the Go SDK's producer and worker.
func soakMain(ctx context.Context, _ json.RawMessage) error {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		return err
	}
	if os.Getenv("SOAK_ROLE") == "worker" {
		return runSoakWorker(ctx, cfg)
	}
	return runSoakProducer(ctx, cfg)
}

func runSoakWorker(ctx context.Context, cfg client.Config) error {
	handlers := worker.NewRegistry()
	worker.HandleOperation(handlers, digestOperation,
		func(_ context.Context, job *worker.Job[string]) (string, error) {
			return payloadDigest(job.Args), nil
		})
	worker.HandleOperation(handlers, parentOperation, runSoakParent)

	childToken := client.Token(os.Getenv("SOAK_CHILD_TOKEN"))
	w, err := worker.New(worker.Config{Client: cfg, ChildToken: childToken, Slots: 8}, handlers)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

func runSoakProducer(ctx context.Context, cfg client.Config) error {
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()

	orders := json.NewDecoder(os.Stdin)
	for orders.More() {
		var order soakOrder
		if err := orders.Decode(&order); err != nil {
			return err
		}

		job := digestOperation.Job(order.Payload)
		job.IdempotencyKey = order.Key
		submitted, err := c.ForTenant(order.Tenant).Submit(ctx, job)

		reply := soakReply{ID: submitted.ID}
		if err != nil {
			reply.Error = err.Error()
		}
		if err := json.NewEncoder(os.Stdout).Encode(reply); err != nil {
			return err
		}
	}
	return nil
}

// soakProducer is the test's end of a running producer.
type soakProducer struct {
	process *harness.Process
	orders  io.Writer
	replies *json.Decoder
}

func startSoakProducer(t *testing.T, sdk string, cfg client.Config) *soakProducer {
	t.Helper()
	cmd := soakCommand(t, sdk, "producer", cfg)
	orders, err := cmd.StdinPipe()
	noError(t, err)
	replies, err := cmd.StdoutPipe()
	noError(t, err)

	process := harness.Start(t, sdk+" producer", cmd)
	return &soakProducer{process: process, orders: orders, replies: json.NewDecoder(replies)}
}

// submit has the producer submit one job, and returns the job's ID.
func (p *soakProducer) submit(order soakOrder) (string, error) {
	if err := json.NewEncoder(p.orders).Encode(order); err != nil {
		return "", err
	}

	var reply soakReply
	if err := p.replies.Decode(&reply); err != nil {
		return "", err
	}
	if reply.Error != "" {
		return "", errors.New(reply.Error)
	}
	return reply.ID, nil
}
