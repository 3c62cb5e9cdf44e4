// Package shards tests `limitd proxy --cluster` and `--sharded`, and `limitd shard`.
//
// Each shard is three real nodes with --discover, TLS and a password. The tag e2e selects the short
// tests, and the tag shards all of them.
package shards
