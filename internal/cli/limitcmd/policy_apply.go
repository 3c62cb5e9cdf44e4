package limitcmd

import (
	"bufio"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"limitd/internal/cli/cmdutil"
	"limitd/internal/client"
	"limitd/internal/policy"
	"limitd/internal/service"
)

// maxApplyTries bounds how often an apply starts over because another one came first.
const maxApplyTries = 10

// applying holds the flags of limitd policy apply.
type applying struct {
	*remote
	merge, yes bool
	message    string
	ifVersion  int64
}

const (
	mergeUsage = "keep the cluster's policies and lists that the files do not name"
	yesUsage   = "do not ask before removing a policy"
)

func newPolicyApply(c *remote) *cobra.Command {
	a := &applying{remote: c}
	cmd := &cobra.Command{
		Use: "apply FILE...", Short: "Replace all policies with those of files or directories, or merge them",
		Example: `  limitd policy apply policies/ --message "Raise the free tier"
  limitd policy apply --merge search.toml`,
		Args: cmdutil.WithUsage(cobra.MinimumNArgs(1)), RunE: a.run,
	}
	cmd.Flags().BoolVar(&a.merge, "merge", false, mergeUsage)
	cmd.Flags().BoolVarP(&a.yes, "yes", "y", false, yesUsage)
	cmd.Flags().StringVarP(&a.message, "message", "m", "", "one line of `TEXT` to store with the version")
	cmd.Flags().Int64Var(&a.ifVersion, "if-version", 0, "apply only if the current version is `N` (0: there is none)")
	return cmd
}

func (a *applying) run(cmd *cobra.Command, args []string) error {
	if err := service.CheckMessage(a.message); err != nil {
		return err
	}
	files, err := cmdutil.ReadPolicyFiles(cmd, args)
	if err != nil {
		return err
	}
	for try := 1; ; try++ {
		err := a.apply(cmd, files)
		reply, _ := client.ErrorReply(err)
		if !strings.HasPrefix(reply, "ERR the policy version is") || cmd.Flags().Changed("if-version") || try == maxApplyTries {
			return err
		}
		time.Sleep(rand.N(time.Duration(try) * 20 * time.Millisecond))
	}
}

func (a *applying) apply(cmd *cobra.Command, files []policy.File) error {
	text, doc, current, err := a.propose(cmd, files, a.merge)
	if err != nil {
		return err
	}
	ask := !a.yes && onTerminal(cmd)
	call := []any{"RL.POLICY", "SET", text}
	switch given := cmd.Flags().Changed("if-version"); {
	case given && a.merge && a.ifVersion != current.version:
		return fmt.Errorf("the policy version is %d, not %d; nothing was changed", current.version, a.ifVersion)
	case given:
		call = append(call, "IFVERSION", a.ifVersion)
	case a.merge || ask: // both rest on the version that was read
		call = append(call, "IFVERSION", current.version)
	}
	if a.message != "" {
		call = append(call, "MESSAGE", a.message)
	}
	return a.replacePolicies(cmd, current.text, change{doc: doc, review: []any{text}, local: true}, ask, call...)
}

// propose returns the document that the files make, and the one that it would replace.
// Without merge, it reports invalid files before it calls a node.
func (c *remote) propose(cmd *cobra.Command, files []policy.File, merge bool) (text []byte, doc *policy.Document, current stored, err error) {
	if !merge {
		if text, doc, err = cmdutil.CompilePolicies(cmd, policy.File{}, files); err != nil {
			return nil, nil, current, err
		}
	}
	if current, err = c.currentPolicies(cmd); err == nil && merge {
		text, doc, err = cmdutil.CompilePolicies(cmd, policy.File{Name: fmt.Sprint("version ", current.version), Text: []byte(current.text)}, files)
	}
	return text, doc, current, err
}

// onTerminal reports whether a person can see a question and answer it.
func onTerminal(cmd *cobra.Command) bool {
	in, _ := cmd.InOrStdin().(*os.File)
	return in != nil && cmdutil.IsTerminal(in) && cmdutil.IsTerminal(cmd.OutOrStdout()) && cmdutil.IsTerminal(cmd.ErrOrStderr())
}

// confirm says what is about to happen, and reports whether the user agrees.
func confirm(cmd *cobra.Command, effect string) bool {
	fmt.Fprint(cmd.ErrOrStderr(), effect, " Continue? [y/N] ")
	answer, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}

func confirmRemoval(cmd *cobra.Command, names []string) error {
	if confirm(cmd, fmt.Sprintf("This removes the policies %v, and calls to them will fail.", names)) {
		return nil
	}
	return errors.New(`nothing was changed; "limitd policy apply --merge" keeps other policies`)
}
