import { type Call, CALL_FIELDS, checkOptions, type Decision } from "./call.js";
import type { Limitd } from "./client.js";

/** Makes a call through the client's public method for it, so that an application's mocks and spies see it. */
export function charge(client: Limitd, call: Call): Promise<Decision> {
  checkOptions(call, CALL_FIELDS);
  // A field of another kind of call stays among the options, where it is refused.
  if (call.policy !== undefined) {
    const { policy, attributes, ...options } = call;
    return client.check(policy, attributes, options);
  }
  if (call.limits !== undefined) {
    const { limits, ...options } = call;
    return client.takeAll(limits, options);
  }
  const { key, limit, ...options } = call;
  return client.take(key, limit, options);
}
