// Command generate writes the clients of package sdkrpc to the file that its argument names.
package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"go/format"
	"maps"
	"os"
	"slices"
	"strings"
	"text/template"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// used lists the RPCs that the Go SDK calls, by service.
var used = map[protoreflect.Name][]protoreflect.Name{
	"BatchService": {
		"CreateBatch", "CloseBatch", "CancelBatch", "DeleteBatch", "GetBatch", "ListBatches",
		"WaitBatch",
	},
	"BulkService":  {"StartBulk", "GetBulk", "ListBulks", "StopBulk", "GroupFailures"},
	"FleetService": {"Assign"},
	"JobService": {
		"Submit", // the baseline of the benchmarks
		"SubmitBatch", "GetJob", "ListJobs", "CancelJob", "RetryJob", "RunJobNow", "CountJobs",
		"CancelJobs", "RetryJobs", "WaitJob", "WaitJobs", "ExplainJob",
	},
	"ScheduleService": {
		"CreateSchedule", "GetSchedule", "ListSchedules", "UpdateSchedule", "DeleteSchedule",
		"PauseSchedule", "ResumeSchedule", "RunSchedule", "BackfillSchedule",
	},
	"StreamService": {"Call"},
	"TenantService": {"CreateTenant", "UpdateTenant"},
	"UsageService":  {"GetUsage"},
	"WorkerService": {"Lease", "Report"},
}

//go:embed clients.tmpl
var clientsTemplate string

// service is the template's view of one service.
type service struct {
	protoreflect.ServiceDescriptor

	// Every used method gets a constant. Only unary ones get a client, because the SDK frames its
	// stream itself.
	Used, Unary []protoreflect.MethodDescriptor
}

// FileVariable returns the name of the variable that describes the service's schema file.
func (s service) FileVariable() string {
	return "File_" + strings.NewReplacer("/", "_", ".", "_").Replace(s.ParentFile().Path())
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "generate:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("give the output file as the only argument")
	}

	var services []service
	for _, name := range slices.Sorted(maps.Keys(used)) {
		s, err := describe(name)
		if err != nil {
			return err
		}
		services = append(services, s)
	}

	var source bytes.Buffer
	clients := template.Must(template.New("clients").Parse(clientsTemplate))
	if err := clients.Execute(&source, services); err != nil {
		return err
	}
	formatted, err := format.Source(source.Bytes())
	if err != nil {
		return err
	}
	return os.WriteFile(args[0], formatted, 0o644)
}

// describe looks up a service and its used methods in the compiled schemas.
func describe(name protoreflect.Name) (service, error) {
	fullName := pb.File_fairlead_v1_job_proto.Package().Append(name)
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(fullName)
	schema, ok := found.(protoreflect.ServiceDescriptor)
	if err != nil || !ok {
		return service{}, fmt.Errorf("the schemas have no service %s", fullName)
	}

	s := service{ServiceDescriptor: schema}
	for _, method := range used[name] {
		m := schema.Methods().ByName(method)
		if m == nil {
			return service{}, fmt.Errorf("%s has no method %s", fullName, method)
		}
		s.Used = append(s.Used, m)
		if !m.IsStreamingClient() && !m.IsStreamingServer() {
			s.Unary = append(s.Unary, m)
		}
	}
	return s, nil
}
