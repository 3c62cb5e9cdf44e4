// A streaming LLM endpoint with Hono and Vercel's ai package. With `make run` going, and Node 22:
//   ../../bin/limitd policy apply --merge ../policies/10-llm.toml
//   npm run setup
//   OPENAI_API_KEY=... CUSTOMERS='{"key-1":"acme"}' node --experimental-strip-types llm-ai.ts
//   curl -N 127.0.0.1:3000/chat -H 'Authorization: Bearer key-1' --json '{"prompt": "Hello", "max_tokens": 100}'
import type { Server } from "node:http";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import { serve } from "@hono/node-server";
import { streamText } from "ai";
import { Hono } from "hono";
import { errorResponse, Limitd, LimitdError } from "limitd";

const limitd = new Limitd({ addrs: (process.env.LIMITD_ADDR ?? "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383").split(",") });
const { OPENAI_BASE_URL: baseURL = "https://api.openai.com/v1", OPENAI_API_KEY: apiKey } = process.env;
const model = createOpenAICompatible({ name: "openai", baseURL, apiKey, includeUsage: true }).chatModel("gpt-4o-mini");
const customers = new Map<string, string>(Object.entries(JSON.parse(process.env.CUSTOMERS ?? "{}")));

const costsOf = (tokens: number) => ({ tokens, cents: Math.ceil(tokens / 1000) });

function chat(tenant: string, prompt: string, maxTokens: number, signal: AbortSignal): Promise<Response> {
  const attributes = { tenant, ...costsOf(Math.ceil(prompt.length / 4) + maxTokens) };
  return limitd.reserve({ policy: "llm", attributes, signal }, async (hold) => {
    const result = streamText({ model, prompt, maxOutputTokens: maxTokens, maxRetries: 0, abortSignal: hold.signal, onError() {} });
    // textStream would hide the provider's errors, and a call that failed at once would be charged.
    let answered = false;
    const text = result.stream.pipeThrough(new TransformStream({
      transform(part, out) {
        if (part.type === "error") throw new Error(`the model failed: ${part.error}`);
        if (part.type === "text-delta" && part.text) {
          answered = true;
          out.enqueue(new TextEncoder().encode(part.text));
        }
        if (part.type !== "finish") return;
        if (part.totalUsage.totalTokens) hold.report({ costs: costsOf(part.totalUsage.totalTokens) });
        else if (!answered) throw new Error("the model sent no answer");
      },
    }));
    const [first, body] = hold.stream(text).tee();
    const reader = first.getReader();
    await reader.read(); // a failure before the first chunk throws here, before any header
    reader.cancel().catch(() => {});
    return new Response(body, { headers: { "Content-Type": "text/plain; charset=utf-8" } });
  }).catch((error) => {
    if (signal.aborted) return new Response(null, { status: 499 });
    return error instanceof LimitdError ? errorResponse(error) : new Response("The model failed.", { status: 502 });
  });
}

const app = new Hono().post("/chat", async (c) => {
  const tenant = customers.get(c.req.header("Authorization")?.replace(/^Bearer /, "") ?? "");
  if (!tenant) return c.text("Send a valid API key.", 401);
  const { prompt, max_tokens: maxTokens } = Object(await c.req.json().catch(() => ({})));
  if (typeof prompt !== "string" || !Number.isInteger(maxTokens) || maxTokens < 1 || maxTokens > 1e6) return c.text("Send prompt and max_tokens.", 400);
  return chat(tenant, prompt, maxTokens, c.req.raw.signal);
});
const server = serve({ fetch: app.fetch, port: Number(process.env.PORT ?? 3000), hostname: "127.0.0.1" }) as Server;

process.once("SIGTERM", async () => {
  server.close().closeAllConnections();
  await limitd.close();
});
