package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var (
	semanticVersion = regexp.MustCompile(`^\d+\.\d+\.\d+(-.+)?$`)
	chartVersions   = regexp.MustCompile(`(?m)^version: .*\nappVersion: .*$`)
)

// packChart writes the Helm chart, whose default image tag is the release's version.
func (r *release) packChart() error {
	source := os.DirFS(filepath.Join(r.root, "cmd/fairlead/chart"))
	files := tree{}
	err := fs.WalkDir(source, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := fs.ReadFile(source, name)
		files["fairlead/"+name] = file{data: data}
		return err
	})
	if err != nil {
		return err
	}

	version := strings.TrimPrefix(r.version, "v")
	if !semanticVersion.MatchString(version) { // Helm accepts no other
		version = "0.0.0+" + version
	}
	const metadata = "fairlead/Chart.yaml"
	versions := fmt.Appendf(nil, "version: %q\nappVersion: %q", version, r.version)
	files[metadata] = file{data: chartVersions.ReplaceAllLiteral(files[metadata].data, versions)}

	// Helm's usual name, fairlead-VERSION.tgz, is that of the TypeScript SDK.
	return r.write("fairlead_"+r.version+"_chart.tgz", gzipped(files.tar(r.time)))
}
