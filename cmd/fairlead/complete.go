package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	fairleadv1 "github.com/fairlead/fairlead/proto/fairlead/v1"
)

// completeTimeout bounds how long a shell waits for names: whoever presses a key twice is not patient.
const completeTimeout = 2 * time.Second

// completeFlags lets the shell offer the words of each flag that takes one of a few, and files
// where the help calls the value a file or a path. For anything else it offers nothing, unless the
// command says otherwise.
func completeFlags(cmd *cobra.Command) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if _, has := cmd.GetFlagCompletionFunc(f.Name); has {
			return
		}
		if enum, ok := f.Value.(interface{ words() []string }); ok {
			completeFlag(cmd, f.Name, offer(enum.words()...))
		} else if value, _ := pflag.UnquoteUsage(f); value == "file" || value == "path" {
			completeFlag(cmd, f.Name, offerFiles())
		}
	})
	for _, child := range cmd.Commands() {
		completeFlags(child)
	}
}

func completeFlag(cmd *cobra.Command, flag string, with cobra.CompletionFunc) {
	must(cmd.RegisterFlagCompletionFunc(flag, with))
}

func offer(words ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)
}

// offerFiles offers the words, and files beside them.
func offerFiles(words ...string) cobra.CompletionFunc {
	return cobra.FixedCompletions(words, cobra.ShellCompDirectiveDefault)
}

// firstArguments completes only the first n arguments of a command.
func firstArguments(n int, with cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(args) >= n {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return with(cmd, args, prefix)
	}
}

// names asks the server for names of one kind that begin with prefix.
type names func(ctx context.Context, s *session) ([]string, error)

// complete makes the shell offer what the server knows. Whatever goes wrong, it offers nothing: the command itself will say why.
func (a *app) complete(r role, ask names) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
		s, err := a.connect(cmd, r)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completeTimeout)
		defer cancel()
		all, err := ask(ctx, s)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return slices.DeleteFunc(all, func(n string) bool { return !strings.HasPrefix(n, prefix) }), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeOne is complete for an operator's command with one argument.
func (a *app) completeOne(ask names) cobra.CompletionFunc {
	return firstArguments(1, a.complete(roleAdmin, ask))
}

func tenantNames(ctx context.Context, s *session) ([]string, error) {
	resp, err := s.tenants.ListTenants(ctx, &fairleadv1.ListTenantsRequest{PageSize: pageSizeMax})
	return textsOf(resp.GetTenants(), (*fairleadv1.Tenant).GetId), err
}

func cellNames(ctx context.Context, s *session) ([]string, error) {
	resp, err := s.cells.ListCells(ctx, &fairleadv1.ListCellsRequest{})
	return textsOf(resp.GetCells(), (*fairleadv1.Cell).GetName), err
}

// movingTenants are the tenants of the migrations that are known, each once.
func movingTenants(ctx context.Context, s *session) ([]string, error) {
	resp, err := s.migrations.ListMigrations(ctx, &fairleadv1.ListMigrationsRequest{PageSize: pageSizeMax})
	all := textsOf(resp.GetMigrations(), (*fairleadv1.Migration).GetTenant)
	slices.Sort(all)
	return slices.Compact(all), err
}

func bulkNames(ctx context.Context, s *session) ([]string, error) {
	resp, err := s.bulks.ListBulks(ctx, &fairleadv1.ListBulksRequest{})
	return textsOf(resp.GetBulks(), (*fairleadv1.Bulk).GetId), err
}

func scheduleNames(ctx context.Context, s *session) ([]string, error) {
	resp, err := s.schedules.ListSchedules(ctx, &fairleadv1.ListSchedulesRequest{PageSize: pageSizeMax})
	return textsOf(resp.GetSchedules(), (*fairleadv1.Schedule).GetId), err
}
