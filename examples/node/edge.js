// Rate limiting with only fetch, for edge functions. Try it with: node edge-server.js

/** Returns null if the call is admitted, or else the Response to send. */
export async function rateLimit({ urls, password }, key, limit) {
  const body = JSON.stringify({ key, limit, id: crypto.randomUUID() }); // one ID, so retries are charged once
  const headers = { "Content-Type": "application/json", ...(password && { Authorization: `Bearer ${password}` }) };
  for (let n = 0, deadline = Date.now() + 5000; Date.now() < deadline; n++) {
    const request = { method: "POST", headers, body, signal: AbortSignal.timeout(2000) };
    const reply = await fetch(`${urls[n % urls.length]}/v1/take`, request).catch(() => null);
    const text = await reply?.text().catch(() => "");
    if (reply?.ok) return null;
    if (reply?.status === 429) return refuse(429, reply.headers.get("Retry-After"));
    if (reply && reply.status < 500) throw new Error(`limitd: ${text}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return refuse(503, "1");
}

const refuse = (status, wait) => new Response(null, { status, headers: { "Retry-After": wait, "Cache-Control": "no-store" } });
