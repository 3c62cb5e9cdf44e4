package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"limitd/internal/base/peertls"
	"limitd/internal/cli/cmdutil"
)

func newSecret() *cobra.Command {
	c := &cobra.Command{Use: "secret", Short: "Create cluster secrets", Args: cobra.NoArgs, RunE: cmdutil.ShowHelp}
	c.AddCommand(&cobra.Command{
		Use:   "new",
		Short: "Print a random secret",
		Long: `Print a secret of 256 random bits. Nodes that share it through
--cluster-secret-file use mutual TLS. Anyone who has it controls the cluster.`,
		Example: "  limitd secret new > cluster.secret",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), peertls.NewSecret())
			return err
		},
	})
	return c
}
