// Command release builds everything that a release consists of. "make release" runs it.
//
// Its output depends on the tree, the version and the toolchain only: every time in it is that of
// the commit, every list is sorted, and every file belongs to a fixed user.
package main

import (
	"context"
	"crypto/sha256"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

const (
	allTargets = "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64"
	hostTarget = runtime.GOOS + "/" + runtime.GOARCH
	homepage   = "https://github.com/fairlead/fairlead"
)

type release struct {
	root, out string
	version   string
	targets   []string
	sdks      bool

	commit  string
	time    time.Time
	scratch string
	sums    map[string][sha256.Size]byte // of what is in out
}

func main() {
	log.SetFlags(0)
	r := &release{root: "../.."}
	flag.StringVar(&r.version, "version", "", "version, such as v1.2.3; required")
	flag.StringVar(&r.out, "out", "../../bin/release", "directory to write to")
	flag.BoolVar(&r.sdks, "sdks", true, "pack the SDKs and the gem, which needs python3 and npm")
	targets := flag.String("targets", allTargets, "systems and architectures")
	flag.Parse()
	r.targets = strings.Fields(strings.ReplaceAll(*targets, ",", " "))
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt) //nolint:forbidigo // main
	err := r.run(ctx)
	stop()
	if err != nil {
		log.Fatal("release: ", err)
	}
}

func (r *release) run(ctx context.Context) error {
	if err := r.begin(ctx); err != nil {
		return err
	}
	defer os.RemoveAll(r.scratch) //nolint:errcheck // it is in the system's temporary folder
	if r.sdks {                   // first, so that a missing tool shows before minutes of compiling
		if err := r.packSDKs(ctx); err != nil {
			return err
		}
	}
	if err := r.packChart(); err != nil {
		return err
	}
	documents, err := r.documents(ctx)
	if err != nil {
		return err
	}
	linux := map[string]tree{}
	for _, target := range r.targets {
		files, err := r.pack(ctx, target, documents)
		if err != nil {
			return fmt.Errorf("%s: %w", target, err)
		}
		if arch, ok := strings.CutPrefix(target, "linux/"); ok {
			linux[arch] = files
		}
	}
	if len(linux) > 0 {
		image, err := r.image(linux)
		if err != nil {
			return err
		}
		if err := r.write("fairlead_"+r.version+"_image.oci.tar", image); err != nil {
			return err
		}
	}
	var sums []byte
	for _, name := range slices.Sorted(maps.Keys(r.sums)) {
		sums = fmt.Appendf(sums, "%x  %s\n", r.sums[name], name)
	}
	return r.write("SHA256SUMS", sums)
}

// begin checks what was asked for, and finds the commit.
func (r *release) begin(ctx context.Context) error {
	if !regexp.MustCompile(`^[0-9A-Za-z][-.0-9A-Za-z]{0,63}$`).MatchString(r.version) {
		return fmt.Errorf("the version is %q: use letters, digits, . and -, as in v1.2.3", r.version)
	}
	for _, target := range r.targets {
		if !slices.Contains(strings.Fields(allTargets), target) {
			return fmt.Errorf("there is no target %q: use some of %s", target, allTargets)
		}
	}
	commit, err := output(ctx, r.root, nil,
		"git", "describe", "--always", "--abbrev=40", "--exclude=*", "--dirty")
	if err != nil {
		return err
	}
	date, err := output(ctx, r.root, nil, "git", "log", "-1", "--no-show-signature", "--format=%cI")
	if err != nil {
		return err
	}
	if r.time, err = time.Parse(time.RFC3339, strings.TrimSpace(date)); err != nil {
		return err
	}
	r.commit, r.time = strings.TrimSpace(commit), r.time.UTC()
	r.sums = map[string][sha256.Size]byte{}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	r.scratch, err = os.MkdirTemp("", "fairlead-release-")
	return err
}

// compile returns the path of a target's binary. The caller's settings of Go do not reach it.
func (r *release) compile(ctx context.Context, target string) (string, error) {
	system, arch, _ := strings.Cut(target, "/")
	path := filepath.Join(r.scratch, system, arch, "fairlead")
	if system == "windows" {
		path += ".exe"
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	log.Printf("compiling for %s", target)
	env := []string{
		"GOOS=" + system, "GOARCH=" + arch, "GOAMD64=v1", "GOARM64=v8.0", "CGO_ENABLED=0", "GOWORK=off",
		"GOEXPERIMENT=", "GOFLAGS=-buildvcs=false -trimpath -gcflags=all=-dwarf=false",
	}
	_, err := output(ctx, r.root, env, "go", "build", "-o", path,
		"-ldflags=-s -w -X main.version="+r.version+" -X main.commit="+r.commit, "./cmd/fairlead")
	return path, err
}

// pack writes a target's archive, SBOM and package, and returns the archive's files.
func (r *release) pack(ctx context.Context, target string, documents tree) (tree, error) {
	binary, err := r.compile(ctx, target)
	if err != nil {
		return nil, err
	}
	files := maps.Clone(documents)
	if err := files.read("", binary, executable); err != nil {
		return nil, err
	}
	sbom, licenses, err := r.inventory(ctx, binary)
	if err != nil {
		return nil, err
	}
	files[licensesFile] = file{data: licenses}
	system, arch, _ := strings.Cut(target, "/")
	name := strings.Join([]string{"fairlead", r.version, system, arch}, "_")
	if err := r.write(name+".cdx.json", sbom); err != nil {
		return nil, err
	}
	switch system {
	case "windows":
		return files, r.write(name+".zip", files.below(name).zip(r.time))
	case "linux":
		units := filepath.Join(r.root, "cmd/fairlead/internal/deploy/systemd/*.service")
		if err := files.read("systemd", units, plain); err != nil {
			return nil, err
		}
		if err := r.write("fairlead_"+r.version+"_"+arch+".deb", r.deb(arch, files)); err != nil {
			return nil, err
		}
	}
	return files, r.write(name+".tar.gz", gzipped(files.below(name).tar(r.time)))
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

func (r *release) packSDKs(ctx context.Context) error {
	env := []string{fmt.Sprint("SOURCE_DATE_EPOCH=", r.time.Unix())}
	for dir, command := range map[string][]string{
		"python":     {"python3", "-B", "backend.py", r.scratch},
		"typescript": {"npm", "pack", "--offline", "--pack-destination", r.scratch},
	} {
		if _, err := output(ctx, filepath.Join(r.root, "dataplane", dir), env, command...); err != nil {
			return fmt.Errorf("the SDK for %s (-sdks=false leaves it out): %w", dir, err)
		}
	}
	packages, err := r.gem()
	if err != nil {
		return fmt.Errorf("the gem (-sdks=false leaves it out): %w", err)
	}
	if err := packages.read("", filepath.Join(r.scratch, "fairlead-*"), plain); err != nil {
		return err
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(r.version, "v"), "-")
	for _, name := range packages.names() {
		if versionNumber.FindString(name) != number {
			return fmt.Errorf("%s does not have the release's version: run make version NEXT=%s",
				name, number)
		}
		if err := r.write(name, packages[name].data); err != nil {
			return err
		}
	}
	return nil
}

func (r *release) write(name string, data []byte) error {
	log.Printf("%9d bytes  %s", len(data), name)
	r.sums[name] = sha256.Sum256(data)
	return os.WriteFile(filepath.Join(r.out, name), data, plain)
}

func output(ctx context.Context, dir string, env []string, command ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", command[0], err, &stderr)
	}
	return string(out), nil
}
