package reference

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
	"github.com/fairlead/fairlead/proto/wire"
)

const apiPackage = "fairlead.v1."

// declaration matches the line that declares a type, a method, a field or an enum value.
var declaration = regexp.MustCompile(
	`^(?:(service|message|enum|rpc) (\w+)|(?:.*[ >])?(\w+) = -?\d+[; ])`)

// api writes the public services and the types that they reach.
type api struct {
	*page
	comments map[string]string // by name, without the package
	files    map[string]bool
	types    map[string]protoreflect.Descriptor
}

func writeAPI(p *page) {
	p.intro("api")
	a := api{p, map[string]string{}, map[string]bool{}, map[string]protoreflect.Descriptor{}}
	services := map[string][]protoreflect.MethodDescriptor{}
	for _, procedure := range wire.PublicProcedures() {
		name := strings.ReplaceAll(procedure.Path[1:], "/", ".")
		if !strings.HasPrefix(name, apiPackage) {
			continue
		}
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(name))
		p.must(err)
		if method, ok := found.(protoreflect.MethodDescriptor); ok {
			services[shortName(method.Parent())] = append(services[shortName(method.Parent())],
				method)
		}
	}
	names := slices.Sorted(maps.Keys(services))
	var links []string
	for _, name := range names {
		links = append(links, linkTo(name))
	}
	p.block("## Services\n\n" + strings.Join(links, " · "))
	for _, name := range names {
		p.block("### " + name)
		p.block(prose(a.comment(services[name][0].Parent())))
		p.table("Method", "Request and response", "Description")
		for _, m := range services[name] {
			response := a.use(m.Output())
			if m.IsStreamingServer() {
				response += " (stream)"
			}
			p.row(code(string(m.Name())), a.use(m.Input())+"<br>"+response,
				description(string(m.Name()), a.comment(m)))
		}
	}
	a.use(new(fairleadv1.Rejection).ProtoReflect().Descriptor())
	p.block("## Types")
	for _, name := range slices.Sorted(maps.Keys(a.types)) {
		a.writeType(a.types[name])
	}
}

func shortName(d protoreflect.Descriptor) string {
	return strings.TrimPrefix(string(d.FullName()), apiPackage)
}

// use returns a link to a type, and adds it and the types of its fields to the page.
func (a api) use(d protoreflect.Descriptor) string {
	for queue := []protoreflect.Descriptor{d}; len(queue) > 0; queue = queue[1:] {
		next := queue[0]
		if !strings.HasPrefix(string(next.FullName()), apiPackage) ||
			a.types[shortName(next)] != nil {
			continue
		}
		a.types[shortName(next)] = next
		for _, field := range fieldsOf(next) {
			if to := namedType(field); to != nil {
				queue = append(queue, to)
			}
		}
	}
	if a.types[shortName(d)] == nil {
		return string(d.Name()) // a well-known type
	}
	return linkTo(shortName(d))
}

func fieldsOf(d protoreflect.Descriptor) []protoreflect.FieldDescriptor {
	var fields []protoreflect.FieldDescriptor
	if message, ok := d.(protoreflect.MessageDescriptor); ok {
		for i := range message.Fields().Len() {
			fields = append(fields, message.Fields().Get(i))
		}
	}
	return fields
}

// namedType returns the message or enum of a field's values, or nil for a scalar.
func namedType(field protoreflect.FieldDescriptor) protoreflect.Descriptor {
	if field.IsMap() {
		field = field.MapValue()
	}
	if field.Enum() != nil {
		return field.Enum()
	}
	if field.Message() != nil {
		return field.Message()
	}
	return nil
}

func (a api) writeType(d protoreflect.Descriptor) {
	a.block("### " + shortName(d))
	a.block(prose(a.comment(d)))
	if enum, ok := d.(protoreflect.EnumDescriptor); ok {
		a.table("Value", "Description")
		for i := range enum.Values().Len() {
			value := enum.Values().Get(i)
			a.row(code(string(value.Name())), prose(a.comment(value)))
		}
	}
	for i, field := range fieldsOf(d) {
		if i == 0 {
			a.table("Field", "Type", "Description")
		}
		a.row(code(string(field.Name())), a.fieldType(field), prose(a.comment(field)))
	}
}

func (a api) fieldType(field protoreflect.FieldDescriptor) string {
	if field.IsMap() {
		return "map of " + field.MapKey().Kind().String() + " to " + a.fieldType(field.MapValue())
	}
	name := field.Kind().String()
	if to := namedType(field); to != nil {
		name = a.use(to)
	}
	switch oneof := field.ContainingOneof(); {
	case field.IsList():
		return "list of " + name
	case field.HasOptionalKeyword():
		return "optional " + name
	case oneof != nil:
		return name + " (one of " + code(string(oneof.Name())) + ")"
	default:
		return name
	}
}

func (a api) comment(d protoreflect.Descriptor) string {
	if file := d.ParentFile().Path(); !a.files[file] {
		a.files[file] = true
		a.readComments(a.read("proto/" + file))
	}
	comment, ok := a.comments[shortName(d.Parent())+"."+string(d.Name())]
	if !ok {
		a.Errorf("found no declaration of %s in its schema", d.FullName())
	}
	return comment
}

// readComments collects a schema's leading comments, which compiled descriptors lack. It relies on
// buf's formatting: one declaration per line.
func (a api) readComments(schema string) {
	scopes := []string{strings.TrimSuffix(apiPackage, ".")} // one for each open brace
	var comment []string
	for line := range strings.Lines(schema) {
		line = strings.TrimSpace(line)
		if text, ok := strings.CutPrefix(line, "//"); ok {
			comment = append(comment, strings.TrimPrefix(text, " "))
			continue
		}
		scope := scopes[len(scopes)-1]
		if found := declaration.FindStringSubmatch(line); found != nil {
			name := scope + "." + found[2] + found[3]
			a.comments[name] = strings.Join(comment, "\n")
			scope = strings.TrimPrefix(name, apiPackage)
		}
		comment = nil
		if strings.HasSuffix(line, "{") {
			scopes = append(scopes, scope)
		} else if line == "}" {
			scopes = scopes[:len(scopes)-1]
		}
	}
}

func writePermissions(p *page) {
	p.intro("permissions")
	p.table("Method", "Scopes", "Acts for a tenant")
	for _, procedure := range wire.PublicProcedures() {
		var scopes []string
		for _, scope := range procedure.Scopes {
			scopes = append(scopes, code(scope.String()))
		}
		if procedure.Anonymous {
			scopes = []string{"No API key needed"}
		} else if len(scopes) == 0 {
			scopes = []string{"Any API key"}
		}
		forTenant := ""
		if procedure.ForTenant {
			forTenant = "Yes"
		}
		method := strings.TrimPrefix(procedure.Path[1:], apiPackage)
		p.row(code(method), strings.Join(scopes, ", "), forTenant)
	}
}
