// Package cmdutil has what the subcommands share: connection flags, output, usage errors, the check of
// environment variables, and the reading of policy files.
package cmdutil

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"limitd/internal/client"
)

// Remote holds the flags of the subcommands that call a node.
type Remote struct {
	client.Client
	JSON bool
}

// AddFlags adds the flags for the address, the login, TLS and JSON output.
func (c *Remote) AddFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().StringVar(&c.Addr, "addr", "", "`ADDRESSES` of nodes: HOST[:PORT], redis:// or rediss://, separated by commas (default: $LIMITD_ADDR, or ports 6380 to 6383 of 127.0.0.1)")
	cmd.PersistentFlags().BoolVar(&c.JSON, "json", false, "print JSON")
	cmd.PersistentFlags().StringVar(&c.User, "user", "", "`NAME` to log in with (default: $"+client.EnvUser+")")
	cmd.PersistentFlags().StringVar(&c.Password, "password", "", "`PASSWORD` to log in with (default: $"+client.EnvPassword+", which is not visible in the process list)")
	cmd.PersistentFlags().StringVar(&c.PasswordFile, "password-file", "", "`FILE` whose first line is the password (default: $LIMITD_PASSWORD_FILE)")
	c.AddTLSFlags(cmd)
}

// AddTLSFlags adds only the flags for TLS.
func (c *Remote) AddTLSFlags(cmd *cobra.Command) {
	cmd.PersistentFlags().BoolVar(&c.TLS, "tls", false, "connect with TLS; implied by --cacert, --cert and --sni (default: $LIMITD_TLS)")
	cmd.PersistentFlags().StringVar(&c.CACert, "cacert", "", "CA `FILE` that verifies the node (default: $LIMITD_CACERT, or the system's CAs)")
	cmd.PersistentFlags().StringVar(&c.Cert, "cert", "", "client certificate `FILE` (default: $LIMITD_CERT)")
	cmd.PersistentFlags().StringVar(&c.Key, "key", "", "private key `FILE` of --cert (default: $LIMITD_KEY)")
	cmd.PersistentFlags().StringVar(&c.SNI, "sni", "", "`NAME` to expect in the node's certificate (default: $LIMITD_SNI, or the address's host)")
}

// Show calls a command that replies with rows, and prints them with print or as JSON.
func (c *Remote) Show(cmd *cobra.Command, print func(io.Writer, []Object) error, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	rows, err := Objects(reply)
	switch {
	case err != nil:
		return err
	case c.JSON:
		return PrintJSON(cmd.OutOrStdout(), rows)
	}
	return print(cmd.OutOrStdout(), rows)
}

// Report calls a command that replies with one value, and prints it in format or as a JSON field.
func (c *Remote) Report(cmd *cobra.Command, field, format string, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	return c.Print(cmd, Object{{field, reply}}, fmt.Sprintf(format, reply))
}

// CallJSON calls a command that replies with JSON, and decodes that into v.
func (c *Remote) CallJSON(cmd *cobra.Command, v any, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	return json.Unmarshal(fmt.Append(nil, reply), v)
}

// Print writes text, or v with --json.
func (c *Remote) Print(cmd *cobra.Command, v any, text string) error {
	if c.JSON {
		return PrintJSON(cmd.OutOrStdout(), v)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}
