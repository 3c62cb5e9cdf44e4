// burst.mts URL TENANT COUNT: ask for completions at once, and print each response and each result.
import OpenAI from "../../../../examples/node/node_modules/openai/index.mjs";

const [baseURL, tenant, count] = process.argv.slice(2);

async function show(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  const response = await fetch(input, init);
  console.log(`response ${response.status} wait=${response.headers.get("retry-after") ?? ""}`);
  return response;
}

const client = new OpenAI({ baseURL, apiKey: tenant, defaultHeaders: { "x-tenant": tenant }, maxRetries: 10, fetch: show });

async function complete(): Promise<void> {
  try {
    await client.chat.completions.create({ model: "m", max_tokens: 100, messages: [{ role: "user", content: "hi" }] });
    console.log("completed");
  } catch (error) {
    if (!(error instanceof OpenAI.RateLimitError)) throw error;
    console.log("gave up");
  }
}

await Promise.all(Array.from({ length: Number(count) }, complete));
