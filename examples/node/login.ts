// A login form that counts only failed attempts, and does not reveal its limits. With `make run` going:
//   ../../bin/limitd policy apply ../policies/01-login.toml
//   npm install && npm run build && node dist/login.js
//   curl -i 127.0.0.1:3000/login -d user=ann -d password=wrong
import express from "express";
import { clientIp, DeniedError, Limitd } from "limitd";

const limitd = new Limitd({ urls: ["http://127.0.0.1:8381", "http://127.0.0.1:8382", "http://127.0.0.1:8383"] });

// Replace this with a look-up of the user's password hash.
const passwordMatches = async (user: string, password: string) => user === "ann" && password === "correct horse";

async function logIn(user: string, password: string, ip: string): Promise<[status: number, text: string]> {
  try {
    // The attempt is reserved first, so that parallel guesses cannot all pass.
    return await limitd.reserve({ policy: "login", attributes: { user, ip }, ttlMs: 10_000 }, async (attempt) => {
      const ok = await passwordMatches(user, password);
      attempt.report({ outcome: ok ? "ok" : "fail" });
      return ok ? [200, "Welcome."] : [401, "Wrong user or password."];
    });
  } catch (error) {
    if (error instanceof DeniedError) return [429, "Too many attempts. Try again later."];
    console.error(String(error));
    return [503, "Logging in is not possible now."];
  }
}

const app = express();
app.get("/login", (_req, res) => {
  res.send('<form method="post"><label>User <input name="user"></label> <label>Password <input name="password" type="password"></label> <button>Log in</button></form>');
});
app.post("/login", express.urlencoded(), (req, res, next) => {
  const { user, password } = req.body ?? {};
  if (typeof user !== "string" || typeof password !== "string" || !user || user.length > 64) {
    res.status(400).send("Enter a user and a password.");
    return;
  }
  logIn(user, password, clientIp(req)).then(([status, text]) => res.status(status).send(text), next);
});
app.listen(3000, "127.0.0.1");
