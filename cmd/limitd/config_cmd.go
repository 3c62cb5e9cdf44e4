package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/config"
)

func newConfig() *cobra.Command {
	c := &cobra.Command{
		Use:   "config",
		Short: "Work with configuration files",
		Args:  cobra.NoArgs,
		RunE:  cmdutil.ShowHelp,
	}
	c.AddCommand(newConfigCheck(), cmdutil.NewSchema("config", "configuration file", config.Schema))
	return c
}

// configVerdict is what `limitd config check --json` prints.
type configVerdict struct {
	File   string   `json:"file"`
	OK     bool     `json:"ok"`
	Nodes  int      `json:"nodes"`
	Errors []string `json:"errors"` // each names the key and, if it is in the file, the line
}

func newConfigCheck() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:   "check FILE",
		Short: "Validate a configuration file",
		Example: `  limitd config check cluster.toml
  limitd config check cluster.toml && systemctl restart limitd`,
		Args: cmdutil.WithUsage(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.Load(args[0])
			for _, text := range cfg.Warnings() {
				fmt.Fprintf(cmd.ErrOrStderr(), "%s: warning: %s\n", args[0], text)
			}
			if asJSON {
				v := configVerdict{File: args[0], OK: err == nil, Nodes: len(cfg.Nodes), Errors: []string{}}
				if err != nil {
					v.Errors = strings.Split(err.Error(), "\n")
				}
				return errors.Join(cmdutil.PrintJSON(cmd.OutOrStdout(), v), err)
			}
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(cmd.OutOrStdout(), "%s: ok, %d nodes\n", args[0], len(cfg.Nodes))
			return err
		},
	}
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}
