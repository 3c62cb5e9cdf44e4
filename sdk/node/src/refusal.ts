import type { DeniedError } from "./errors.js";

/** Anthropic's status. */
const OVERLOADED = 529;
/** A reset from these values on is a Unix time, in seconds or in milliseconds. */
const UNIX_SECONDS = 1e9;
const UNIX_MS = 1e12;

const decimal = (text: string | null) => (/^\d+(\.\d+)?$/.test(text ?? "") ? Number(text) : undefined);

function retryAfterMs(headers: Headers, sentAt: number): number | undefined {
  const value = headers.get("Retry-After") ?? "";
  const seconds = decimal(value);
  if (seconds !== undefined) return seconds * 1000;
  const at = /^[a-z]{3}.*:/i.test(value) ? Date.parse(value.endsWith("GMT") ? value : `${value} GMT`) : NaN;
  return Number.isNaN(at) ? undefined : at - sentAt;
}

/** The longest wait of the limits that are used up. The drafts call the parameters r and t, or a and w. */
function rateLimitMs(headers: Headers): number | undefined {
  const items = (headers.get("RateLimit") ?? "").replaceAll(/"(\\.|[^"\\])*"/g, "").split(",");
  const waits = items.filter((item) => /;\s*[ra]=0\s*(;|$)/.test(item)).flatMap((item) => /;\s*[tw]=(\d+)\s*(;|$)/.exec(item)?.[1] ?? []);
  return waits.length > 0 ? Math.max(...waits.map(Number)) * 1000 : undefined;
}

function resetMs({ status, headers }: Response, prefix: string, sentAt: number): number | undefined {
  const reset = decimal(headers.get(`${prefix}Reset`));
  const left = decimal(headers.get(`${prefix}Remaining`));
  const usedUp = left === undefined ? status === 429 : left < 1;
  if (reset === undefined || !usedUp) return undefined; // GitHub sends the reset with every response
  if (reset >= UNIX_MS) return reset - sentAt;
  return reset >= UNIX_SECONDS ? reset * 1000 - sentAt : reset * 1000;
}

/** Reads the first header that gives a time. A date is measured by the server's clock if it sent that. */
function statedMs(response: Response): number | undefined {
  const { headers } = response;
  const sentAt = Date.parse(headers.get("Date") ?? "") || Date.now();
  return decimal(headers.get("Retry-After-Ms")) ?? retryAfterMs(headers, sentAt) ?? rateLimitMs(headers) ??
    resetMs(response, "X-RateLimit-", sentAt) ?? resetMs(response, "RateLimit-", sentAt);
}

/** The pause that a response asks for, if any. It is negative for a time that has passed. */
export function pauseMsOf(response: Response): number | undefined {
  const { status, headers } = response;
  if (status === 429 || status === OVERLOADED) return statedMs(response) ?? 0;
  if (status === 503 && headers.has("Retry-After")) return statedMs(response) ?? 0;
  return status === 503 || status === 403 ? statedMs(response) : undefined;
}

/** Whether the provider may have acted on a request that it refused. */
export const mayHaveActed = ({ status }: Response): boolean => status >= 500 && status !== OVERLOADED;

export const forbidsRetry = ({ headers }: Response): boolean =>
  ["X-Should-Retry", "Stripe-Should-Retry"].some((name) => headers.get(name)?.toLowerCase() === "false");

/** How often a library with retries of its own has sent this call before. OpenAI's and Anthropic's say so in a header. */
export const libraryRetries = ({ headers }: Request): number | undefined => decimal(headers.get("X-Stainless-Retry-Count"));

/** Tells such a library not to retry. The headers of a fetched response cannot be changed. */
export function withoutRetry(response: Response): Response {
  const headers = new Headers(response.headers);
  headers.set("X-Should-Retry", "false");
  return Object.defineProperty(response, "headers", { value: headers, configurable: true });
}

/** A denial as such a library expects it. It would take an exception for a broken connection. */
export function denialResponse({ message, decision }: DeniedError): Response {
  const headers = new Headers({ "X-Should-Retry": "false" });
  if (decision.retryAfterMs >= 0) headers.set("Retry-After", String(Math.ceil(decision.retryAfterMs / 1000)));
  return Response.json({ type: "error", error: { type: "rate_limit_error", code: "limitd_denied", message } }, { status: 429, headers });
}
