// Runs edge.js on Node: each address may call /hello 5 times in 10 minutes.
import { createServer } from "node:http";
import { rateLimit } from "./edge.js";

const { LIMITD_URLS = "http://127.0.0.1:8381,http://127.0.0.1:8382,http://127.0.0.1:8383", LIMITD_PASSWORD, PORT = 8000 } = process.env;
const limitd = { urls: LIMITD_URLS.split(","), password: LIMITD_PASSWORD };

createServer(async (req, res) => {
  if (req.url !== "/hello") return res.writeHead(404).end();
  try {
    const reply = (await rateLimit(limitd, `hello:${req.socket.remoteAddress}`, "log:5/10m")) ?? new Response("hello\n");
    res.writeHead(reply.status, Object.fromEntries(reply.headers)).end(await reply.text());
  } catch (error) {
    console.error(error);
    res.writeHead(500).end();
  }
}).listen(PORT, "127.0.0.1");
