package main

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"limitd/internal/client"
)

// objects reads an array of flat replies. A value that is such an array is read likewise.
func objects(reply any) ([]object, error) {
	list, ok := reply.([]any)
	if !ok {
		return nil, fmt.Errorf("unexpected reply %v: expected an array", reply)
	}
	rows := []object{}
	for _, item := range list {
		row, err := pairs(item)
		if err != nil {
			return nil, err
		}
		for i := range row {
			if nested, err := objects(row[i].value); err == nil {
				row[i].value = nested
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

func (o object) get(name string) any {
	for _, p := range o {
		if p.name == name {
			return p.value
		}
	}
	return nil
}

// set replaces the value of a field.
func (o object) set(name string, value any) {
	for i := range o {
		if o[i].name == name {
			o[i].value = value
		}
	}
}

// show calls a command that replies with rows, and prints them with print or as JSON.
func (c *remote) show(cmd *cobra.Command, print func(io.Writer, []object) error, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	rows, err := objects(reply)
	switch {
	case err != nil:
		return err
	case c.json:
		return printJSON(cmd.OutOrStdout(), rows)
	}
	return print(cmd.OutOrStdout(), rows)
}

// report calls a command that replies with one value, and prints it in format or as a JSON field.
func (c *remote) report(cmd *cobra.Command, field, format string, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	return c.print(cmd, object{{field, reply}}, fmt.Sprintf(format, reply))
}

// callJSON calls a command that replies with JSON, and decodes that into v.
func (c *remote) callJSON(cmd *cobra.Command, v any, args ...any) error {
	reply, err := c.Call(cmd.Context(), client.Timeout, args...)
	if err != nil {
		return err
	}
	return json.Unmarshal(fmt.Append(nil, reply), v)
}

// print writes text, or v with --json.
func (c *remote) print(cmd *cobra.Command, v any, text string) error {
	if c.json {
		return printJSON(cmd.OutOrStdout(), v)
	}
	_, err := io.WriteString(cmd.OutOrStdout(), text)
	return err
}
