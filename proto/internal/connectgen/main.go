// Command connectgen is a protoc plugin. It runs protoc-gen-connect-go and rewrites the unary
// clients in its output to use package unary, which compiles much faster. The exported API of the
// generated code does not change.
package main

import (
	"context"
	"errors"
	"fmt"
	"go/format"
	"os"
	"os/exec"
	"regexp"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/pluginpb"
)

const unaryImport = `unary "github.com/fairlead/fairlead/proto/internal/unary"`

// unaryMethod matches a client's unary method from its request parameter on. It captures the
// request type, the response type and the client's field.
var unaryMethod = regexp.MustCompile(
	`req \*(\S+)\) \(\*(\S+), error\) \{\n\tresponse, err := c\.(\w+)\.CallUnary\((?s:.*?)\n\}`)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "connectgen:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	plugin := exec.CommandContext(ctx, "go", "tool", "protoc-gen-connect-go")
	plugin.Stdin, plugin.Stderr = os.Stdin, os.Stderr
	output, err := plugin.Output()
	if err != nil {
		return err
	}
	var response pluginpb.CodeGeneratorResponse
	if err := proto.Unmarshal(output, &response); err != nil {
		return err
	}
	for _, file := range response.GetFile() {
		source, err := rewrite(file.GetContent())
		if err != nil {
			return fmt.Errorf("%s: %w", file.GetName(), err)
		}
		file.Content = new(string(source))
	}
	output, err = proto.Marshal(&response)
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(output)
	return err
}

func rewrite(source string) ([]byte, error) {
	methods := unaryMethod.FindAllStringSubmatch(source, -1)
	if len(methods) != strings.Count(source, ".CallUnary(") {
		return nil, errors.New("the output of protoc-gen-connect-go has changed: update unaryMethod")
	}
	if len(methods) > 0 {
		source = strings.Replace(source, "import (\n", "import (\n"+unaryImport+"\n", 1)
	}
	for _, method := range methods {
		request, response := method[1], method[2]
		types := "[" + request + ", " + response + "]"
		source = strings.ReplaceAll(source, "*connect.Client"+types, "unary.Client")
		source = strings.ReplaceAll(source, "connect.NewClient"+types+"(",
			"unary.NewClient(\n(*"+response+")(nil),")
	}
	source = unaryMethod.ReplaceAllString(source,
		"req *$1) (*$2, error) {\nreturn unary.Call[*$2](ctx, c.$3, req)\n}")
	return format.Source([]byte(source))
}
