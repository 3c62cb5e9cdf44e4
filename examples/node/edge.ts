// A Fetch handler that allows each address 5 requests a minute, as a Next.js route or an edge function.
import { ipKey, Limitd } from "limitd";

const limitd = new Limitd({ urls: ["http://127.0.0.1:8381", "http://127.0.0.1:8382", "http://127.0.0.1:8383"] });

// The 1 is the number of proxies that append to X-Forwarded-For, here the platform's own.
export const GET = limitd.protect(
  (request) => ({ key: `edge:${ipKey(request, 1)}`, limit: "5/min" }),
  () => new Response("Hello\n"),
);

export default { fetch: GET };
