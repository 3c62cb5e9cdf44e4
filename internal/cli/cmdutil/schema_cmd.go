package cmdutil

import (
	"fmt"

	"github.com/spf13/cobra"

	"limitd/internal/base/schema"
)

// NewSchema returns the subcommand "schema" of "policy" or "config".
func NewSchema(parent, file string, build func() schema.Schema) *cobra.Command {
	return &cobra.Command{
		Use: "schema", Short: "Print the JSON Schema of a " + file, Args: WithUsage(cobra.NoArgs),
		Long: fmt.Sprintf(`Print the JSON Schema of a %s. Editors that use Taplo, such as VS Code with
Even Better TOML, complete and check a file that begins with this line:

  #:schema ./%[2]s.schema.json

The schema covers keys and types. "limitd %[2]s check" also checks their meaning.`, file, parent),
		Example: fmt.Sprintf("  limitd %[1]s schema > %[1]s.schema.json", parent),
		RunE:    func(cmd *cobra.Command, _ []string) error { return PrintJSON(cmd.OutOrStdout(), build()) },
	}
}
