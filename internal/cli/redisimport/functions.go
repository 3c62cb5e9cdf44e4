package redisimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/redis/go-redis/v9"
)

// copyFunctions copies the source's function libraries. They may have nothing to do with the keys,
// so a refusal by either side is reported, and does not fail the import.
func (r *run) copyFunctions(ctx context.Context) error {
	from := r.Source.Connect()
	defer from.Close()
	reply, err := from.Do(ctx, "FUNCTION", "LIST", "WITHCODE").Result()
	if hasPrefix(err, "unknown command") {
		return nil
	}
	if err != nil { // some proxies close the connection instead of replying
		r.report.FunctionErrors = []string{fmt.Sprintf("the source does not list its function libraries: %.200v", err)}
		return ctx.Err()
	}
	wanted := librariesOf(reply)
	if len(wanted) == 0 {
		return nil
	}
	reply, _ = r.to.do(ctx, "FUNCTION", "LIST", "WITHCODE") // after an error, loading reports the reason
	present := librariesOf(reply)
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if present[name] == wanted[name] {
			continue
		}
		refusal, err := r.loadLibrary(ctx, wanted[name], present[name] != "")
		switch {
		case err != nil:
			return err
		case refusal != "":
			r.report.FunctionErrors = append(r.report.FunctionErrors, fmt.Sprintf("the function library %.64q is not copied: %.200s", name, refusal))
		default:
			r.report.Functions++
		}
	}
	return nil
}

func (r *run) loadLibrary(ctx context.Context, code string, exists bool) (refusal string, err error) {
	switch {
	case exists && !r.Replace:
		return "it exists in limitd with other code; --replace overwrites it", nil
	case len(code) > maxArgument:
		return fmt.Sprintf("it has more than %d bytes", maxArgument), nil
	case r.DryRun:
		return "", nil
	case r.Replace:
		_, err = r.to.do(ctx, "FUNCTION", "LOAD", "REPLACE", code)
	default:
		_, err = r.to.do(ctx, "FUNCTION", "LOAD", code)
	}
	if errors.As(err, new(redis.Error)) {
		return err.Error(), nil
	}
	return "", err
}

// librariesOf returns the code by name, from the reply of FUNCTION LIST WITHCODE in RESP2.
func librariesOf(reply any) map[string]string {
	code := map[string]string{}
	list, _ := reply.([]any)
	for _, library := range list {
		items, _ := library.([]any)
		fields := map[string]string{}
		for pair := range slices.Chunk(items, 2) {
			fields[fmt.Sprint(pair[0])], _ = pair[len(pair)-1].(string)
		}
		code[fields["library_name"]] = fields["library_code"]
	}
	return code
}
