package tenantcmd

import (
	"errors"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/fairlead/fairlead/cell"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/cli"
	"github.com/fairlead/fairlead/cmd/fairlead/internal/output"
	"github.com/fairlead/fairlead/control/controlserver"
	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

func keyCommand(a *cli.App) *cobra.Command {
	return cli.Group("key", "Create and revoke API keys",
		`An API key identifies a caller: its tenant, and the scopes that say what it may do.

These commands require an API key with the admin scope.`,
		"  fairlead key create --tenant acme --scope submit,read\n  fairlead key list --tenant acme",
		keyCreateCommand(a), keyListCommand(a), keyRevokeCommand(a))
}

func scopeNames() []string {
	return cli.TextsOf(cell.Permissions(), cell.Permission.String)
}

type keyFlags struct {
	tenant, organization, description string
	operations                        []string
	scopes                            *cli.EnumList
	lifetime                          *cli.DurationValue
}

// request returns the request, or all errors that can be found without a server.
func (f *keyFlags) request(cmd *cobra.Command) (*fairleadv1.CreateKeyRequest, error) {
	req := &fairleadv1.CreateKeyRequest{
		Tenant: f.tenant, Organization: f.organization, Description: f.description, Operations: f.operations,
	}
	var errs []error
	// An empty value, as from an unset shell variable, must not create a platform key.
	if cmd.Flags().Changed("tenant") {
		errs = append(errs, cli.CheckTenant("--tenant", f.tenant))
	}
	if cmd.Flags().Changed("organization") {
		errs = append(errs, cli.CheckTenant("--organization", f.organization))
	}
	if f.tenant != "" && f.organization != "" {
		errs = append(errs, cell.Invalidf("--organization",
			"specify only one of them; an organization's key acts for all of its tenants",
			"cannot be combined with --tenant"))
	}
	if len(f.scopes.Values) == 0 {
		errs = append(errs, cell.Invalidf("--scope",
			"specify one or more of "+strings.Join(scopeNames(), ", "),
			"is missing"))
	}
	for _, name := range f.scopes.Values {
		p, err := cell.ParsePermission("--scope", name)
		if err == nil && p.OfPlatformOnly() && f.tenant != "" {
			err = &cell.FieldError{
				Field:   "--scope",
				Problem: name + " is only for platform keys, and --tenant creates a tenant's key",
				Remedy:  "omit --tenant, or use the scopes submit, read or work",
			}
		}
		if err == nil && f.organization != "" && p != cell.PermissionSubmit && p != cell.PermissionRead {
			err = &cell.FieldError{
				Field: "--scope", Problem: name + " is not allowed for an organization's key",
				Remedy: "use submit and read, or omit --organization",
			}
		}
		errs = append(errs, err)
		req.Scopes = append(req.Scopes, fairleadv1.Scope(p))
	}
	for _, op := range f.operations {
		errs = append(errs, cell.CheckID("--operation", op))
	}
	if len(f.operations) > 0 && !slices.Contains(f.scopes.Values, "work") {
		errs = append(errs,
			cell.Invalidf("--operation", "add --scope work",
				"restricts a worker's operations, but the key does not have the work scope"))
	}
	if !utf8.ValidString(f.description) {
		errs = append(errs,
			&cell.FieldError{Field: "--description", Problem: "is not UTF-8", Remedy: "use UTF-8"})
	}
	if cmd.Flags().Changed("lifetime") {
		if f.lifetime.Value <= 0 {
			errs = append(errs,
				&cell.FieldError{
					Field:   "--lifetime",
					Problem: "is " + f.lifetime.String() + ", but must be greater than 0",
					Remedy:  "use a duration such as 90d",
				})
		}
		req.Lifetime = durationpb.New(f.lifetime.Value)
	}
	return req, errors.Join(errs...)
}

func keyCreateCommand(a *cli.App) *cobra.Command {
	f := keyFlags{scopes: cli.NewEnumList(scopeNames()), lifetime: cli.NewDuration(0)}
	cmd := &cobra.Command{
		Use: "create", Short: "Create an API key",
		Long: `Create an API key and print its secret. The secret is shown only once, because the
server stores only its hash.

With --tenant, the key belongs to that tenant. With --organization, it acts for that
organization's tenants. With neither, it is a platform key and acts for all tenants.

An application that serves many tenants uses one platform or organization key with the submit and
read scopes. It names the tenant in each call, with the Fairlead-Tenant header, ForTenant in the
Go SDK, or --tenant on the command line. A platform key with the work scope leases the jobs of all
tenants.`,
		Example: `  fairlead key create --scope submit,read --description 'the application'
  fairlead key create --organization acme-group --scope submit,read
  fairlead key create --tenant acme --scope submit,read --description 'web shop'
  fairlead key create --scope work --operation invoice.export --lifetime 90d
  fairlead key create --tenant acme --scope read -o json`,
		Args: cli.Arguments(false),
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := f.request(cmd)
			if err != nil {
				return err
			}
			s, err := a.Connect(cmd, cli.RoleAdmin)
			if err != nil {
				return err
			}
			resp, err := cli.Call(cmd.Context(), s, "create the key", s.Keys.CreateKey, req)
			if err != nil {
				return err
			}
			return printNewKey(a, s.Out, resp)
		},
	}
	cmd.Flags().StringVar(&f.tenant, "tenant", "",
		"`tenant` that owns the key (default: a platform key)")
	cmd.Flags().StringVar(&f.organization, "organization", "",
		"`organization` whose tenants the key acts for")
	cmd.Flags().Var(f.scopes, "scope",
		"permissions of the key, repeatable or comma-separated: "+strings.Join(scopeNames(), ", "))
	cmd.Flags().StringVar(&f.description, "description", "", "descriptive `text`")
	cmd.Flags().StringArrayVar(&f.operations, "operation", nil,
		"`operation` that a worker with this key may lease; repeatable (default: all)")
	cmd.Flags().Var(f.lifetime, "lifetime", "how long the key is valid (default: no expiry)")
	return cmd
}

func printNewKey(a *cli.App, p *output.Printer, resp *fairleadv1.CreateKeyResponse) error {
	key := resp.GetKey()
	if !p.Human() {
		return p.Object(key.GetId(), resp)
	}
	if err := p.Describe(append(keyPairs(a, key), output.Pair{
		Key: "Secret", Value: resp.GetSecret(),
	})); err != nil {
		return err
	}
	a.Notef("The secret is not stored and cannot be shown again.")
	may := func(s fairleadv1.Scope) bool { return slices.Contains(key.GetScopes(), s) }
	switch {
	case key.GetTenant() != "":
		a.Hintf("FAIRLEAD_TOKEN=%s fairlead job list", resp.GetSecret())
	case may(fairleadv1.Scope_SCOPE_SUBMIT) || may(fairleadv1.Scope_SCOPE_READ):
		a.Hintf("FAIRLEAD_TOKEN=%s fairlead job list --tenant TENANT", resp.GetSecret())
	}
	return nil
}

func keyPairs(a *cli.App, k *fairleadv1.Key) []output.Pair {
	return []output.Pair{
		{Key: "Key", Value: output.Safe(k.GetId())},
		{Key: "Tenant", Value: ownerText(k)},
		{Key: "Scopes", Value: scopesText(k)},
		{Key: "Operations", Value: output.Safe(strings.Join(k.GetOperations(), ","))},
		{Key: "Description", Value: output.Safe(k.GetDescription())},
		{Key: "Expires", Value: a.TimeWithAge(k.GetExpireTime())},
	}
}

func ownerText(k *fairleadv1.Key) string {
	if k.GetOrganization() != "" {
		return "(tenants of " + output.Safe(k.GetOrganization()) + ")"
	}
	if k.GetTenant() == "" {
		return "(platform)"
	}
	return output.Safe(k.GetTenant())
}

func scopesText(k *fairleadv1.Key) string {
	names := make([]string, len(k.GetScopes()))
	for i, s := range k.GetScopes() {
		names[i] = output.Enum(s, "SCOPE_")
	}
	return strings.Join(names, ",")
}

func keyListCommand(a *cli.App) *cobra.Command {
	var tenant string
	var limit int
	cmd := &cobra.Command{
		Use: "list", Short: "List API keys",
		Long:    "List API keys, including revoked ones. Secrets are never shown.",
		Example: "  fairlead key list\n  fairlead key list --tenant acme -o wide",
		Args:    cli.Arguments(false),
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("tenant") {
				if err := cli.CheckTenant("--tenant", tenant); err != nil {
					return err
				}
			}
			return nil
		},
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, _ []string, s *cli.Session) error {
			return cli.WritePages(s.Out, keyView(a), limit,
				func(size int32, token string) ([]*fairleadv1.Key, string, error) {
					req := &fairleadv1.ListKeysRequest{Tenant: tenant, PageSize: size, PageToken: token}
					resp, err := cli.Call(cmd.Context(), s, "list keys", s.Keys.ListKeys, req)
					return resp.GetKeys(), resp.GetNextPageToken(), err
				})
		}),
	}
	cmd.Flags().StringVar(&tenant, "tenant", "", "only the keys of this `tenant`")
	cli.LimitFlag(cmd, &limit)
	return cmd
}

func keyView(a *cli.App) output.View[*fairleadv1.Key] {
	return output.View[*fairleadv1.Key]{
		Columns: output.Columns(
			"KEY", "TENANT", "SCOPES", "STATE", "AGE", "DESCRIPTION", "[OPERATIONS]", "[EXPIRES]",
			"[REVOKED]",
		),
		Row: func(k *fairleadv1.Key) []string {
			return []string{
				output.Safe(k.GetId()), ownerText(k), scopesText(k), keyState(k, a.Now()),
				output.Age(a.Now(), k.GetCreateTime()),
				output.Cut(output.Safe(k.GetDescription()), 40), output.Safe(strings.Join(k.GetOperations(), ",")),
				output.Age(a.Now(), k.GetExpireTime()), output.Age(a.Now(), k.GetRevokeTime()),
			}
		},
		Name: (*fairleadv1.Key).GetId,
	}
}

func keyState(k *fairleadv1.Key, now time.Time) string {
	switch {
	case k.GetRevokeTime() != nil:
		return "revoked"
	case k.GetExpireTime() != nil && !k.GetExpireTime().AsTime().After(now):
		return "expired"
	default:
		return "live"
	}
}

func keyRevokeCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "revoke KEY...", Short: "Revoke API keys",
		Long: `Revoke API keys permanently. Requests that use them are rejected within seconds.
Revoked keys remain in the list.

KEY is a key's id or its secret, so you can revoke a leaked key without looking up its id.`,
		Example: `  fairlead key list --tenant acme
  fairlead key revoke $(fairlead key list --tenant acme -o name)
  fairlead key revoke "$LEAKED"`,
		Args: cli.Arguments(true, "KEY"),
		RunE: a.WithSession(cli.RoleAdmin, func(cmd *cobra.Command, args []string, s *cli.Session) error {
			return cli.ForEach(a, s.Out, keyView(a), args, func(id string) (*fairleadv1.Key, error) {
				name := "the API key " + id
				if _, err := controlserver.ParseSecret("", id); err == nil {
					name = "the API key with that secret" // never print the secret
				}
				resp, err := cli.Call(cmd.Context(), s, "revoke "+name, s.Keys.RevokeKey,
					&fairleadv1.RevokeKeyRequest{Id: id})
				return resp.GetKey(), err
			})
		}),
	}
}
