package main

import (
	"github.com/spf13/cobra"

	"limitd/internal/client"
)

// remote holds the flags of the subcommands that call a node.
type remote struct {
	client.Client
	json bool
}

func (c *remote) flags(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVar(&c.Addr, "addr", "", "`HOST:PORT` of a node (default: 127.0.0.1:6380, then 127.0.0.1:6381)")
	cmd.PersistentFlags().BoolVar(&c.json, "json", false, "print JSON")
	cmd.PersistentFlags().StringVar(&c.User, "user", "", "`NAME` to log in with (default: $"+client.EnvUser+")")
	cmd.PersistentFlags().StringVar(&c.Password, "password", "", "`PASSWORD` to log in with (default: $"+client.EnvPassword+", which is not visible in the process list)")
}
