// Calls to the node. The login is sent as a header, never a cookie, and lasts as long as the tab.

export class Refusal extends Error {
  /** @param {{code: string, message: string}} error */
  constructor(error) {
    super(error.message);
    this.code = error.code;
  }
}

/** @param {unknown} error */
export const describe = (error) => (error instanceof Refusal ? error.message : "The node does not answer.");

export const login = () => sessionStorage.getItem("limitd.login");
export const signOut = () => sessionStorage.removeItem("limitd.login");

/** @param {string} user @param {string} password */
export function signIn(user, password) {
  const bytes = new TextEncoder().encode(`${user}:${password}`);
  sessionStorage.setItem("limitd.login", `Basic ${btoa(String.fromCharCode(...bytes))}`);
}

/**
 * @template {keyof Routes} R
 * @param {R} route @param {{policy?: string, query?: Record<string, string>, body?: object, text?: string, method?: string}} request
 * @returns {Promise<Routes[R]>}
 */
export async function call(route, { policy = "", query, body, text = JSON.stringify(body), method = body ? "POST" : "GET" } = {}) {
  const authorization = login();
  const response = await fetch(`console/api/${route.replace("{policy}", encodeURIComponent(policy))}?${new URLSearchParams(query)}`, {
    method,
    body: text,
    headers: { "Content-Type": "application/json", ...(authorization && { authorization }) },
    signal: AbortSignal.timeout(15000),
  });
  const reply = await response.json();
  if (!response.ok) throw new Refusal(reply.error);
  return reply;
}
