// Package llm checks the bills of LLM calls to a mock provider, with hang-ups and outages. The build
// tag streams tests the example proxies, and the tag completions tests LiteLLM and Envoy.
package llm
