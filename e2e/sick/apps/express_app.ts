// An API behind rate-limiter-flexible that fails open. The body says whether the limiter decided.
import { setTimeout as sleep } from "node:timers/promises";
import express, { type RequestHandler } from "express";
import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";

function limit(storeClient: Redis, points: number): RequestHandler {
  const limiter = new RateLimiterRedis({ storeClient, points, duration: 86_400, keyPrefix: "express" });
  return async (request, response, next) => {
    try {
      await limiter.consume(request.path);
    } catch (error) {
      if (error instanceof RateLimiterRes) {
        response.sendStatus(429);
        return;
      }
      response.locals.failedOpen = true;
    }
    next();
  };
}

const app = express();
const redis = new Redis(process.env.REDIS_URL!);
redis.on("error", (error) => console.error(error.message));
app.get("/steady", limit(redis, 1_000_000));
app.get("/greedy", limit(redis, 1));
app.get("/:user", async (_request, response) => {
  await sleep(Number(process.env.WORK_MS));
  response.send(response.locals.failedOpen ? "failed open" : "admitted");
});
app.listen(Number(process.env.PORT), "127.0.0.1");
