package limitcmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"limitd/internal/api/envoyconf"
	"limitd/internal/base/osutil"
	"limitd/internal/cli/cmdutil"
)

func newPolicyImport(c *remote) *cobra.Command {
	var files []string
	cmd := &cobra.Command{
		Use: "import --envoy FILE [FILE...]", Short: "Convert the YAML of envoyproxy/ratelimit to a policy document",
		Long: "Prints the document, and each difference in behaviour on standard error. It needs no server. See docs/envoy.md.",
		RunE: func(cmd *cobra.Command, more []string) error {
			if files == nil {
				return errors.New("name the file to convert: limitd policy import --envoy FILE")
			}
			var all []envoyconf.Domain
			for _, file := range append(files, more...) {
				domains, err := readDomains(cmd, file)
				if err != nil {
					return err
				}
				all = append(all, domains...)
			}
			document, differences, err := envoyconf.Convert(all)
			if err != nil {
				return err
			}
			for _, text := range differences {
				fmt.Fprintln(cmd.ErrOrStderr(), "difference:", text)
			}
			return c.Print(cmd, cmdutil.Object{{Name: "document", Value: string(document)}, {Name: "differences", Value: differences}}, string(document))
		},
	}
	cmd.Flags().StringArrayVar(&files, "envoy", nil, "YAML `FILE` of envoyproxy/ratelimit, or - for standard input")
	return cmd
}

func readDomains(cmd *cobra.Command, file string) ([]envoyconf.Domain, error) {
	var text []byte
	in, name, err := cmdutil.OpenInput(cmd, file)
	if err == nil {
		defer in.Close()
		text, err = io.ReadAll(io.LimitReader(in, envoyconf.MaxFile+1))
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", name, osutil.Cause(err))
	}
	domains, err := envoyconf.Read(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return domains, nil
}
