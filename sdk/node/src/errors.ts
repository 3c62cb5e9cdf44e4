import type { Decision } from "./call.js";

/** A failed call. `code` is that of the HTTP API, such as `invalid_request` or `unauthorized`. */
export class LimitdError extends Error {
  override name = "LimitdError";

  constructor(readonly code: string, readonly detail: string, options?: { cause?: unknown }) {
    super(`limitd: ${detail}`, options);
  }
}

/** No node decided the call in time, or the cluster is full. The call may have been charged, once. */
export class UnavailableError extends LimitdError {
  override name = "UnavailableError";
}

/** How `reserve` and `acquire` report a denial. */
export class DeniedError extends LimitdError {
  override name = "DeniedError";

  constructor(readonly decision: Decision) {
    const wait = decision.retryAfterMs < 0 ? "waiting will not help" : `retry in ${decision.retryAfterMs} ms`;
    super("denied", `denied (${decision.reason}); ${wait}`);
  }
}

/** A permit could not be renewed, so others may be using its units. */
export class HoldLostError extends LimitdError {
  override name = "HoldLostError";

  constructor(cause?: unknown) {
    super("hold_lost", "the permit has expired or was cancelled", { cause });
  }
}

/** A key or attribute that cannot be sent. It usually comes from an end user. */
export class InputError extends LimitdError {
  constructor(detail: string) {
    super("invalid_request", detail);
  }
}

export function messageOf(error: unknown): string {
  if (error instanceof LimitdError) return error.detail;
  if (error instanceof TypeError && error.cause instanceof Error) return error.cause.message || error.message; // of fetch
  return error instanceof Error ? error.message : String(error);
}

export const codeOf = (error: unknown): string => (error instanceof LimitdError ? error.code : "");

/** The error for a node's own refusal, with the code of the HTTP API. */
export const nodeError = (code: string, message: string): LimitdError =>
  code === "oom" ? new UnavailableError(code, message) : new LimitdError(code, message);

export const closedError = (): LimitdError => new LimitdError("closed", "the client is closed");

const TLS_CODES = /^ERR_(SSL|TLS)_|CERT|^UNABLE_TO_|^EPROTO$|^INVALID_(CA|PURPOSE)$|^PATH_LENGTH_EXCEEDED$/;

/** Tells a failed TLS handshake, which waiting will not repair, from other failures of a connection. */
export function connectError(node: string, error: unknown): unknown {
  const cause = Object(Object(error).cause ?? error);
  if (!TLS_CODES.test(String(cause.code))) return error;
  return new LimitdError("tls", `${node}: TLS failed: ${cause.reason ?? cause.message}; check the certificates, and that the port has TLS`, { cause });
}
