package main

import (
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/client"
)

// remote holds the flags of the subcommands that call a node.
type remote struct {
	client.Client
	json bool
	wait time.Duration // for which a decision may block
}

func (c *remote) flags(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVar(&c.Addr, "addr", "", "`ADDRESSES` of nodes: HOST[:PORT], redis:// or rediss://, separated by commas (default: $LIMITD_ADDR, or ports 6380 to 6383 of 127.0.0.1)")
	cmd.PersistentFlags().BoolVar(&c.json, "json", false, "print JSON")
	cmd.PersistentFlags().StringVar(&c.User, "user", "", "`NAME` to log in with (default: $"+client.EnvUser+")")
	cmd.PersistentFlags().StringVar(&c.Password, "password", "", "`PASSWORD` to log in with (default: $"+client.EnvPassword+", which is not visible in the process list)")
	cmd.PersistentFlags().StringVar(&c.PasswordFile, "password-file", "", "`FILE` whose first line is the password (default: $LIMITD_PASSWORD_FILE)")
	c.tlsFlags(cmd)
}

func (c *remote) tlsFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().BoolVar(&c.TLS, "tls", false, "connect with TLS; implied by --cacert, --cert and --sni (default: $LIMITD_TLS)")
	cmd.PersistentFlags().StringVar(&c.CACert, "cacert", "", "CA `FILE` that verifies the node (default: $LIMITD_CACERT, or the system's CAs)")
	cmd.PersistentFlags().StringVar(&c.Cert, "cert", "", "client certificate `FILE` (default: $LIMITD_CERT)")
	cmd.PersistentFlags().StringVar(&c.Key, "key", "", "private key `FILE` of --cert (default: $LIMITD_KEY)")
	cmd.PersistentFlags().StringVar(&c.SNI, "sni", "", "`NAME` to expect in the node's certificate (default: $LIMITD_SNI, or the address's host)")
}
