// An API behind rate-limiter-flexible, for e2e/mirror. An error of the store is a 500.
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import { Redis } from "ioredis";
import { RateLimiterRedis, RateLimiterRes } from "rate-limiter-flexible";

const day = 86_400;
const storeClient = new Redis(String(process.env.REDIS_URL));
storeClient.on("error", (error) => console.error(error.message));
const limiters = {
  minute: new RateLimiterRedis({ storeClient, keyPrefix: "minute", points: 5, duration: 60 }),
  quota: new RateLimiterRedis({ storeClient, keyPrefix: "quota", points: 12, duration: 30 * day }),
  login: new RateLimiterRedis({ storeClient, keyPrefix: "login", points: 3, duration: 3600, blockDuration: day }),
};

const app = express();
for (const [kind, limiter] of Object.entries(limiters)) {
  app.get(`/${kind}/:user`, async (request, response, next) => {
    try {
      const { remainingPoints } = await limiter.consume(request.params.user);
      await sleep(Number(process.env.WORK_MS));
      response.set("X-RateLimit-Remaining", String(remainingPoints)).end();
    } catch (error) {
      if (error instanceof RateLimiterRes) response.sendStatus(429);
      else next(error);
    }
  });
}
app.get("/unlock/:user", (request, response) => limiters.login.delete(request.params.user).then(() => response.end()));
app.listen(Number(process.env.PORT), "127.0.0.1");
