// A Next.js route that allows each address 5 requests a minute. Save it as app/hello/route.ts.
// For an edge function, add `export default { fetch: GET }`.
import { ipKey, Limitd } from "limitd";

const limitd = new Limitd({ urls: ["http://127.0.0.1:8381", "http://127.0.0.1:8382", "http://127.0.0.1:8383"] });

// Set this to the number of proxies that append to X-Forwarded-For, such as your platform's own. Next.js does
// not tell a route its peer, so with 0 all callers share the limit of the address "unknown". Do not count
// Next.js itself: it passes on a caller's own header, which would let callers choose their address.
const PROXIES = 0;

export const GET = limitd.protect(
  (request) => ({ key: `edge:${ipKey(request, PROXIES, "unknown")}`, limit: "5/min" }),
  () => new Response("Hello\n"),
);
