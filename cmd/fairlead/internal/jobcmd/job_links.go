package jobcmd

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/jobtable"
	"github.com/fairlead/fairlead/proto/webhook"
)

// linkFlags are the flags of job submit for batches, dependencies and webhooks.
type linkFlags struct {
	batch, parent string
	jobs, batches []string
	runOnFailure  bool
	callback      callbackFlags
}

func (f *linkFlags) add(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.batch, "batch", "",
		"`id` of an open job batch of the same class to add the job to")
	flags.StringVar(&f.parent, "batch-parent", "",
		"`attempt` that adds the job to its own batch, even a closed one: $FAIRLEAD_BATCH_PARENT")
	flags.StringSliceVar(&f.jobs, "after", nil,
		"full id of a `job` of the same class that must finish first; repeatable")
	flags.StringSliceVar(&f.batches, "after-batch", nil,
		"`id` of a closed job batch of the same class that must finish first; repeatable")
	flags.BoolVar(&f.runOnFailure, "run-on-failure", false,
		"run even if a dependency does not succeed; by default the job is then cancelled")
	f.callback.add(cmd, "the job finishes")
}

func fillLinks(a *cli.App, cmd *cobra.Command, f *linkFlags, spec *pb.JobSpec) error {
	given := cmd.Flags().Changed
	errs := []error{cli.CheckGiven(cmd, "batch", cell.CheckID)}
	spec.BatchId, spec.BatchParent = f.batch, f.parent
	if given("batch-parent") && (f.parent == "" || !given("batch")) {
		return failure.Usagef(`in a job of a batch, pass --batch "$FAIRLEAD_BATCH_ID" `+
			`--batch-parent "$FAIRLEAD_BATCH_PARENT"`, "--batch-parent is empty, or --batch is missing")
	}

	// An unset shell variable must not let the job run immediately.
	if (given("after") && len(f.jobs) == 0) || (given("after-batch") && len(f.batches) == 0) {
		return failure.Usagef("specify an id, or omit the flag", "--after or --after-batch is empty")
	}

	for _, id := range f.jobs {
		_, err := cell.ParseJobID("--after", id)
		errs = append(errs, err)
	}

	errs = append(errs, cli.CheckEach("--after-batch", f.batches, cell.CheckID))
	if len(f.jobs)+len(f.batches) > 0 {
		spec.After = &pb.After{JobIds: f.jobs, BatchIds: f.batches, RunOnFailure: f.runOnFailure}
	} else if f.runOnFailure {
		return failure.Usagef("add --after or --after-batch", "--run-on-failure requires a dependency")
	}

	if err := errors.Join(errs...); err != nil {
		return err
	}

	var err error
	spec.Callback, err = readCallback(a, cmd, &f.callback,
		given("idempotency-key") || given("batch-file"))

	if dry, _ := cmd.Flags().GetBool("dry-run"); dry && spec.GetCallback() != nil {
		c := spec.GetCallback()
		for _, secret := range []*string{&c.Secret, &c.SecondSecret, &c.Authorization} {
			if *secret != "" {
				*secret = "****" // a dry run prints the request
			}
		}
	}
	return err
}

// callbackFlags configure the webhook that is called on completion.
type callbackFlags struct{ url, secretFile, secondSecretFile, authorizationFile string }

func (f *callbackFlags) add(cmd *cobra.Command, when string) {
	cmd.Flags().StringVar(&f.url, "webhook", "",
		"webhook `URL` that receives a signed POST when "+when)
	cmd.Flags().StringVar(&f.secretFile, "webhook-secret-file", "",
		"`file` with the webhook's signing secret, 16 to 256 bytes (default: generate and print one)")
	cmd.Flags().StringVar(&f.secondSecretFile, "webhook-second-secret-file", "",
		"`file` with another secret that also signs the webhook, for rotation")
	cmd.Flags().StringVar(&f.authorizationFile, "webhook-authorization-file", "",
		"`file` with the value of the webhook's Authorization header, such as Bearer TOKEN")
}

// readCallback returns the webhook, or nil if there is none. A repeatable command cannot generate a
// secret, because a repetition would then be a different job.
func readCallback(
	a *cli.App, cmd *cobra.Command, f *callbackFlags, repeatable bool,
) (*pb.Callback, error) {
	given, c := cmd.Flags().Changed, &pb.Callback{Url: f.url}
	files := slices.DeleteFunc([]credentialFile{
		{"webhook-secret-file", f.secretFile, "secret", &c.Secret},
		{"webhook-second-secret-file", f.secondSecretFile, "secret", &c.SecondSecret},
		{"webhook-authorization-file", f.authorizationFile, "authorization", &c.Authorization},
	}, func(file credentialFile) bool { return !given(file.flag) })
	switch {
	case !given("webhook") && len(files) == 0:
		return nil, nil
	case f.url == "" || !utf8.ValidString(f.url):
		return nil, failure.Usagef("use a URL such as https://example.com/hooks/jobs",
			"--webhook is missing, empty or not UTF-8")
	case !given("webhook-secret-file") && repeatable:
		return nil, failure.Usagef("create one with: "+webhook.SecretCommand+" > webhook.secret",
			"--webhook requires --webhook-secret-file when used with --idempotency-key or --batch-file")
	}

	for _, file := range files {
		if err := file.read(); err != nil {
			return nil, err
		}
	}

	if c.GetSecret() == "" {
		c.Secret = webhook.NewSecret()
		a.Notef("The webhook is signed with the secret %s. To use your own, pass "+
			"--webhook-secret-file.", c.GetSecret())
	}
	return c, nil
}

// credentialFileBytesMax limits a [credentialFile]. It fits the longest authorization in UTF-16.
const credentialFileBytesMax = 4 * webhook.AuthorizationBytesMax

// credentialFile holds a webhook's secret or authorization. They are not flag values, because the
// process list and the shell's history would show them.
type credentialFile struct {
	flag, path, kind string
	to               *string
}

func (f credentialFile) read() error {
	text, err := smallfile.Read(f.path, credentialFileBytesMax)
	if err != nil {
		return failure.New(failure.Usage, "cannot read the webhook "+f.kind).Wrap(err).
			Fix("check --" + f.flag)
	}

	value := strings.TrimSpace(string(text))
	remedy := "create one with: " + webhook.SecretCommand
	if f.kind == "authorization" {
		remedy = "write only the header's value on one line, such as Bearer TOKEN"
		err = webhook.CheckAuthorization(value)
		if value == "" {
			err = errors.New("is empty")
		}
	} else if !utf8.ValidString(value) {
		err = errors.New("is not text")
	} else {
		_, err = webhook.Key(value)
	}

	if err != nil {
		return failure.Usagef(remedy, "the %s in %s %v", f.kind, f.path, err)
	}

	*f.to = value
	return nil
}

// addLinks adds the lines of job get for a job's batch, dependencies, waits and webhook.
func addLinks(desc *output.Fields, j *pb.Job) {
	after := append([]string{}, j.GetAfter().GetJobIds()...)
	for _, id := range j.GetAfter().GetBatchIds() {
		after = append(after, fmt.Sprintf("batch %s", id))
	}
	desc.Line("Batch", j.GetBatchId())
	desc.Line("After", strings.Join(after, ", "))
	if w := jobtable.CurrentWait(j); w != nil {
		desc.Line("Waits for", jobtable.Awaited(w))
	}
	desc.Line("Past waits", jobtable.EndedWaits(j))
	desc.Line("Callback", j.GetCallbackUrl())
}
