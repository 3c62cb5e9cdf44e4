import { node } from "#node";

/** An error reply, with its prefix. */
export class ErrorReply {
  constructor(readonly text: string) {}
}

export type Reply = number | string | null | ErrorReply | Reply[];

const MAX_REPLY_BYTES = 1 << 20;
const MAX_DEPTH = 4;
const [CR, PLUS, MINUS, COLON, DOLLAR, STAR, ZERO] = [13, 43, 45, 58, 36, 42, 48];
const NOTHING = new Uint8Array();

export function encode(args: string[]): string {
  let text = `*${args.length}\r\n`;
  for (const arg of args) text += `$${node?.byteLength(arg)}\r\n${arg}\r\n`;
  return text;
}

/** Splits the input of a connection into RESP2 replies. It throws on anything else. */
export class Parser {
  readonly #decoder = new TextDecoder();
  #bytes: Uint8Array = NOTHING;
  #at = 0;

  feed(input: Uint8Array, onReply: (reply: Reply) => void): void {
    if (this.#bytes.length > 0) {
      const joined = new Uint8Array(this.#bytes.length + input.length);
      joined.set(this.#bytes);
      joined.set(input, this.#bytes.length);
      input = joined;
    }
    this.#bytes = input;
    this.#at = 0;
    let used = 0;
    for (let reply = this.#reply(0); reply !== undefined; reply = this.#reply(0)) {
      used = this.#at;
      onReply(reply);
    }
    if (input.length - used > MAX_REPLY_BYTES) throw new Error("a reply is too large");
    this.#bytes = used === input.length ? NOTHING : input.slice(used);
  }

  /** Returns undefined if the reply is incomplete. */
  #reply(depth: number): Reply | undefined {
    const bytes = this.#bytes;
    if (this.#at >= bytes.length) return undefined;
    const type = bytes[this.#at++];
    if (type === PLUS || type === MINUS) {
      const end = bytes.indexOf(CR, this.#at);
      const text = end < 0 ? undefined : this.#text(end);
      return type === MINUS && text !== undefined ? new ErrorReply(text) : text;
    }
    if ((type !== COLON && type !== DOLLAR && type !== STAR) || depth > MAX_DEPTH) throw new Error("not RESP");
    const n = this.#integer();
    if (type === COLON || n === undefined) return n;
    if (n < 0) return null;
    if (type === DOLLAR) return this.#text(this.#at + n);
    const list: Reply[] = [];
    while (list.length < n) {
      const item = this.#reply(depth + 1);
      if (item === undefined) return undefined;
      list.push(item);
    }
    return list;
  }

  #text(end: number): string | undefined {
    if (end + 2 > this.#bytes.length) return undefined;
    const text = this.#decoder.decode(this.#bytes.subarray(this.#at, end));
    this.#at = end + 2;
    return text;
  }

  #integer(): number | undefined {
    const bytes = this.#bytes;
    const negative = this.#at < bytes.length && bytes[this.#at] === MINUS;
    for (let at = this.#at + Number(negative), n = 0; at + 1 < bytes.length; at++) {
      const byte = bytes[at] ?? 0;
      if (byte === CR) {
        this.#at = at + 2;
        return negative ? -n : n;
      }
      if (byte < ZERO || byte > ZERO + 9) throw new Error("not RESP");
      n = n * 10 + (byte - ZERO);
    }
    return undefined;
  }
}
