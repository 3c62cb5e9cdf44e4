// Package mirror tests a move from Redis to limitd and back, with `limitd proxy --mirror`.
//
// The old store is a real Redis or Valkey with TLS and a password, and without the commands that
// ElastiCache restricts. The tag e2e selects the short tests, and the tag mirror all of them.
//
// The applications are Flask-Limiter and rate-limiter-flexible. They are in e2e/sick/apps, whose
// packages they share. The control is the same application on a Redis of its own, which is never
// moved. It gets each request too, and must give the same answer for quotas and lockouts.
//
// The other libraries run under the mirror in e2e/libraries.
package mirror
