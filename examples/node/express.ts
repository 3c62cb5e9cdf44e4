// An Express endpoint that allows each address 5 requests a minute. With `make run` going:
//   npm run setup
//   npm run build && node dist/express.js
//   curl -i 127.0.0.1:3000/hello
import express from "express";
import { ipKey, Limitd } from "limitd";

const limitd = new Limitd({ addrs: ["127.0.0.1:6381", "127.0.0.1:6382", "127.0.0.1:6383"] });

const app = express();
app.use(limitd.express((req) => ({ key: `ip:${ipKey(req)}`, limit: "5/min" })));
app.get("/hello", (_req, res) => res.send("Hello\n"));
app.listen(3000, "127.0.0.1");
