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
