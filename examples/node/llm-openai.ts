// A streaming LLM endpoint with Express and the openai client. With `make run` going, and Node 22:
//   ../../bin/limitd policy apply --merge ../policies/10-llm.toml
//   npm run setup
//   OPENAI_API_KEY=... CUSTOMERS='{"key-1":"acme"}' node --experimental-strip-types llm-openai.ts
//   curl -N 127.0.0.1:3000/chat -H 'Authorization: Bearer key-1' --json '{"prompt": "Hello", "max_tokens": 100}'
import { pipeline } from "node:stream/promises";
import express from "express";
import { errorResponse, Limitd, LimitdError } from "limitd";
import OpenAI from "openai";

const limitd = new Limitd({ addrs: (process.env.LIMITD_ADDR ?? "127.0.0.1:6381,127.0.0.1:6382,127.0.0.1:6383").split(",") });
const openai = new OpenAI({ maxRetries: 0 });
const customers = new Map<string, string>(Object.entries(JSON.parse(process.env.CUSTOMERS ?? "{}")));

const costsOf = (tokens: number) => ({ tokens, cents: Math.ceil(tokens / 1000) });

async function chat(tenant: string, prompt: string, maxTokens: number, res: express.Response) {
  const hangUp = new AbortController();
  res.on("close", () => hangUp.abort());
  const attributes = { tenant, ...costsOf(Math.ceil(prompt.length / 4) + maxTokens) };
  try {
    await limitd.acquire({ policy: "llm", attributes, signal: hangUp.signal }, async (hold) => {
      const completion = await openai.chat.completions.create({
        model: "gpt-4o-mini", messages: [{ role: "user", content: prompt }], max_tokens: maxTokens,
        stream: true, stream_options: { include_usage: true },
      }, { signal: hold.signal });
      async function* texts() {
        let answered = false;
        for await (const chunk of completion) {
          const text = chunk.choices[0]?.delta.content ?? "";
          if (chunk.usage) hold.report({ costs: costsOf(chunk.usage.total_tokens) });
          if (!text && !chunk.usage) continue;
          answered = true;
          yield text;
        }
        if (!answered) throw new Error("the model sent no answer");
      }
      await pipeline(hold.stream(texts()), res.type("text/plain"), { end: false }); // a failure leaves res open
      res.end();
    });
  } catch (error) {
    if (res.destroyed || res.headersSent) return void res.destroy(); // the client has left, or the stream broke
    const refusal = error instanceof LimitdError ? errorResponse(error) : new Response("The model failed.", { status: 502 });
    res.writeHead(refusal.status, Object.fromEntries(refusal.headers)).end(await refusal.text());
  }
}

const app = express();
app.post("/chat", express.json({ type: () => true }), (req, res, next) => {
  const tenant = customers.get(req.get("Authorization")?.replace(/^Bearer /, "") ?? "");
  const { prompt, max_tokens: maxTokens } = req.body ?? {};
  if (!tenant) res.status(401).send("Send a valid API key.");
  else if (typeof prompt !== "string" || !Number.isInteger(maxTokens) || maxTokens < 1 || maxTokens > 1e6) res.status(400).send("Send prompt and max_tokens.");
  else if (!res.destroyed) chat(tenant, prompt, maxTokens, res).catch(next);
});
const server = app.listen(Number(process.env.PORT ?? 3000), "127.0.0.1");

process.once("SIGTERM", async () => {
  server.close().closeAllConnections();
  await limitd.close();
});
