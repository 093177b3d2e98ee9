package tenantcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/fairlead/fairlead/cell/lib/smallfile"
	"github.com/fairlead/fairlead/cell/policy"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/failure"
)

// manifestErrorsShown limits the errors that are listed. A generated file may have one on every
// line.
const manifestErrorsShown = 50

// readManifests reads files and directories as one manifest, and reports the errors of all files.
func readManifests(ctx context.Context, a *cli.App, paths []string) (all policy.Manifest, err error) {
	files, err := manifestFiles(paths)
	if err != nil {
		return all, manifestProblem(err)
	}

	var faults []error
	for _, file := range files {
		m, err := readManifest(ctx, a, file)
		if ctx.Err() != nil {
			return all, context.Cause(ctx)
		}

		faults = append(faults, err)
		all.Objects, all.Kinds = append(all.Objects, m.Objects...), append(all.Kinds, m.Kinds...)
		all.Schedules = append(all.Schedules, m.Schedules...)
		all.ListsSchedules = all.ListsSchedules || m.ListsSchedules
		if len(m.CellKeys) > 0 {
			a.Notef("Warning: %s: not applied: %s. Cells read these settings from --policy at startup.",
				file, strings.Join(m.CellKeys, ", "))
		}
	}

	if err := errors.Join(faults...); err != nil {
		return all, manifestProblem(err)
	}
	if len(all.Objects)+len(all.Kinds) == 0 && !all.ListsSchedules {
		return all, failure.Usagef("specify YAML files that contain plans, organizations, tenants or "+
			"cells", "%s contains nothing to apply", strings.Join(paths, ", "))
	}
	return all, nil
}

func readManifest(ctx context.Context, a *cli.App, file string) (m policy.Manifest, err error) {
	var text []byte
	if file == "-" {
		file = "standard input"
		text, err = io.ReadAll(io.LimitReader(cli.ContextReader(ctx, a.In), policy.ManifestBytesMax+1))
	} else {
		text, err = smallfile.Read(file, policy.ManifestBytesMax)
	}
	if err != nil {
		return m, err
	}
	defer showElapsed(a, "Reading "+file)()
	return policy.ParseManifest(strings.ToValidUTF8(file, "?"), text)
}

// manifestFiles replaces each directory by the YAML and JSON files below it. It skips hidden names,
// such as .git and the ..data of a Kubernetes volume.
func manifestFiles(paths []string) ([]string, error) { return manifestFilesBelow(paths, nil) }

// manifestFilesBelow skips a symbolic link that leads back to one of the directories in parents.
func manifestFilesBelow(paths []string, parents []os.FileInfo) (files []string, err error) {
	isDir := func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.IsDir()
	}
	for _, path := range paths {
		dir, err := os.Stat(path)
		if err != nil || !dir.IsDir() {
			files = append(files, path)
			continue
		}

		if slices.ContainsFunc(parents, func(parent os.FileInfo) bool { return os.SameFile(parent, dir) }) {
			continue
		}

		entries, err := os.ReadDir(path)
		if err != nil {
			return nil, err
		}

		var inside []string
		for _, e := range entries {
			full, ext := filepath.Join(path, e.Name()), strings.ToLower(filepath.Ext(e.Name()))
			wanted := slices.Contains([]string{".yaml", ".yml", ".json"}, ext) || isDir(full)
			if wanted && !strings.HasPrefix(e.Name(), ".") {
				inside = append(inside, full)
			}
		}

		if inside, err = manifestFilesBelow(inside, append(parents, dir)); err != nil {
			return nil, err
		}
		files = append(files, inside...)
	}
	return files, nil
}

func manifestProblem(err error) error {
	lines := strings.Split(err.Error(), "\n")
	if more := len(lines) - manifestErrorsShown; more > 0 {
		lines = append(lines[:manifestErrorsShown], fmt.Sprintf("and %d more", more))
	}
	return failure.New(failure.Usage, "invalid manifest").Wrap(err).
		Because(strings.Join(lines, "\n"))
}
