package sim

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cell/sim/trace"
	"github.com/fairlead/fairlead/cell/text/document"
)

// values parses the values in a scenario file.
type values struct{ *document.Reader }

type key = document.Key

func (d *values) fault(n *yaml.Node, path, remedy, format string, args ...any) {
	d.Fault(n.Line, path, fmt.Sprintf(format, args...), remedy)
}

// check records a parser's error as a fault, unless it is nil.
func (d *values) check(n *yaml.Node, path string, err error) {
	if f, ok := errors.AsType[*cell.FieldError](err); ok {
		d.fault(n, path, f.Remedy, "%s", f.Problem)
	} else if err != nil {
		d.fault(n, path, "correct it", "%v", err)
	}
}

// object reads the members of an object, resolving YAML aliases.
func (d *values) object(n *yaml.Node, path string, keys ...key) {
	for i := range keys {
		read := keys[i].Read
		keys[i].Read = func(n *yaml.Node, at string) { read(document.Resolved(n), at) }
	}
	d.Mapping(n, path, keys...)
}

// list reads the elements of a list. Any other node is read as a one-element list.
func (d *values) list(n *yaml.Node, path string, read func(n *yaml.Node, path string)) {
	if n.Kind != yaml.SequenceNode {
		read(n, path)
		return
	}
	d.Each(n, path, func(n *yaml.Node, at string) { read(document.Resolved(n), at) })
}

// text reads a scalar.
func (d *values) text(n *yaml.Node, path string) string {
	s, _ := d.Scalar(n, path)
	return s
}

func (d *values) integer(n *yaml.Node, path string, least, most int64) int64 {
	v, err := cell.ParseCount(d.text(n, path))
	if err != nil || v < least || v > most {
		d.fault(n, path, "give a whole number in that range", "is %.40q, outside %d to %d", n.Value, least, most)
		return least
	}
	return v
}

func (d *values) decimal(n *yaml.Node, path string, least, most float64) float64 {
	v, err := cell.ParseDecimal(d.text(n, path))
	if err != nil || !(v >= least && v <= most) {
		d.fault(n, path, "give a number in that range", "is %.40q, outside %v to %v", n.Value, least, most)
		return least
	}
	return v
}

func (d *values) boolean(n *yaml.Node, path string) bool {
	s := strings.ToLower(d.text(n, path)) // YAML has TRUE as well
	if s != "true" && s != "false" {
		d.fault(n, path, "write true or false", "is %.40q", s)
	}
	return s == "true"
}

// duration reads a time such as 200ms; a bare 0 needs no unit.
func (d *values) duration(n *yaml.Node, path string) time.Duration {
	v, err := time.ParseDuration(d.text(n, path))
	if err != nil || v < 0 || v > trace.TimeMax {
		d.fault(n, path, "write it like 200ms, 1.5s or 2h",
			"is %.40q, which is not a duration from 0 to 100 years", n.Value)
		return 0
	}
	return v
}

// owner reads the id of a tenant or an organization, or a concurrency key, which has the same form.
func (d *values) owner(n *yaml.Node, path string) string {
	id, err := cell.ParseTenantID(path, d.text(n, path))
	d.check(n, path, err)
	return string(id)
}

// id reads an identifier.
func (d *values) id(n *yaml.Node, path string) string {
	s := d.text(n, path)
	d.check(n, path, cell.CheckID(path, s))
	return s
}
