// A login form that counts only failed attempts, and does not reveal its limits. With `make run` going:
//   ../../bin/limitd policy apply --merge ../policies/01-login.toml
//   npm run setup
//   npm run build && node dist/login.js
//   curl -i 127.0.0.1:3000/login -d user=ann -d password=wrong
import { createHmac, randomBytes, timingSafeEqual } from "node:crypto";
import express, { type Request, type RequestHandler, type Response } from "express";
import { clientIp, holdOf, Limitd } from "limitd";

const limitd = new Limitd({ addrs: ["127.0.0.1:6381", "127.0.0.1:6382", "127.0.0.1:6383"] });

// Replace this with a look-up of the user's password hash.
const passwordMatches = async (user: string, password: string) => user === "ann" && password === "correct horse";

// A browser in which the user has logged in keeps a cookie that is signed for that exact name. It is exempt
// from the lock on the name, so strangers cannot lock the owner out. Give all your processes the same secret.
const secret = process.env.DEVICE_SECRET || randomBytes(32);
const deviceToken = (user: string) => createHmac("sha256", secret).update(user).digest("hex");

function deviceOf(user: string, cookies = ""): "known" | "new" {
  const token = /(?:^|; )device=([\da-f]{64})(?:;|$)/.exec(cookies)?.[1];
  return token && timingSafeEqual(Buffer.from(token), Buffer.from(deviceToken(user))) ? "known" : "new";
}

const validForm: RequestHandler = (req, res, next) => {
  const { user, password } = req.body ?? {};
  if (typeof user === "string" && typeof password === "string" && user && user.length <= 64) next();
  else res.status(400).send("Enter a user and a password.");
};

// Each attempt is held until its response has ended, so parallel guesses get no extra tries.
// It is a failure unless the handler reports a success, whatever the status.
const countFailures = limitd.express(
  (req: Request) => ({ policy: "login", attributes: { user: req.body.user, ip: clientIp(req), device: deviceOf(req.body.user, req.get("Cookie")) } }),
  { settle: () => "fail", onRefusal: (_req, res: Response, refusal) => res.send(`<p>Cannot log in: ${refusal.message}.</p>`) },
);

const app = express();
app.get("/login", (_req, res) => {
  res.send('<form method="post"><label>User <input name="user"></label> <label>Password <input name="password" type="password"></label> <button>Log in</button></form>');
});
app.post("/login", express.urlencoded(), validForm, countFailures, (req, res, next) => {
  const { user, password } = req.body;
  passwordMatches(user, password).then((ok) => {
    if (!ok) return res.status(401).send("Wrong user or password.");
    holdOf(req)?.report({ outcome: "ok" });
    res.cookie("device", deviceToken(user), { httpOnly: true, sameSite: "strict", secure: req.secure, maxAge: 365 * 86_400_000 });
    return res.send("Welcome.");
  }, next);
});
app.listen(3000, "127.0.0.1");
