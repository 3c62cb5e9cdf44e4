// An application that locks a user out after three wrong passwords, and sells two reports a month.
// It takes its client as an argument, so that reports.test.ts can pass that of a test node.
import express, { type Request } from "express";
import { holdOf, type Limitd } from "limitd";

// A real application checks a password hash, and takes the user of a report from the session.
const byUser = (policy: string) => (req: Request) => ({ policy, attributes: { user: req.body?.user } });

export function createApp(limitd: Limitd) {
  const app = express().use(express.json());
  app.post("/login", limitd.express(byUser("login"), { settle: () => "fail" }), (req, res) => {
    const correct = req.body.password === "correct horse";
    if (correct) holdOf(req)?.report({ outcome: "ok" });
    res.sendStatus(correct ? 200 : 401);
  });
  app.post("/reports", limitd.express(byUser("reports"), { settle: (status) => (status === 422 ? "free" : "ok") }), (req, res) => {
    res.sendStatus(req.body.title ? 201 : 422);
  });
  return app;
}
