export { clientIp, ipKey } from "./address.js";
export type { Attributes, Call, CallOptions, Decision, Fallback, Reason, Target } from "./call.js";
export { Limitd, type Options } from "./client.js";
export { DeniedError, HoldLostError, LimitdError, UnavailableError } from "./errors.js";
export type { Hold, HoldCall, Report } from "./hold.js";
export { LocalLimit } from "./local.js";
export type { MiddlewareOptions } from "./middleware.js";
export { errorResponse } from "./response.js";
