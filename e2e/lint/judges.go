package lint

import "slices"

// judgeImports lists everything that the ledger and the generated users may import. A test that
// shares code with the server accepts the server's mistakes, and one that reads a log believes what
// the server says about itself. So neither package can reach a server's package, a file or a
// process. The users have the SDK, whose signatures use the types of package cell.
func judgeImports() map[string][]string {
	ledger := []string{"cmp", "fmt", "maps", "reflect", "slices", "strings", "sync", "time"}
	return map[string][]string{
		"e2e/ledger": ledger,
		"e2e/users": append([]string{
			"context", "encoding/base64", "encoding/json", "errors", "hash/crc32", "hash/crc64",
			"io",
			"log/slog", "math/rand/v2", "net", "net/http", "runtime", "strconv", "sync/atomic",
			"google.golang.org/protobuf/proto",
			"google.golang.org/protobuf/reflect/protoreflect",
			"google.golang.org/protobuf/reflect/protoregistry",
			"google.golang.org/protobuf/types/known/durationpb",
			module + "/cell", module + "/dataplane/client", module + "/dataplane/worker",
			module + "/" + pb, module + "/" + rpc, module + "/proto/webhook",
			module + "/e2e/ledger",
		}, ledger...),
	}
}

// CheckJudges checks that the ledger and the generated users know only what a user can know.
func (t *Tree) CheckJudges() []Finding {
	var out findings
	for _, p := range t.Packages {
		allowed, isJudge := judgeImports()[p.Dir]
		for _, f := range p.Files {
			for _, spec := range f.Syntax.Imports {
				if to := importPath(spec); isJudge && !f.Test && !slices.Contains(allowed, to) {
					out.addf(f.Path,
						"imports %s: this package may use only the public API and the SDK, "+
							"and reads no file or log", to)
				}
			}
		}
	}
	return out
}
