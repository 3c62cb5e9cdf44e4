import { type Decision, details, wholeNumber } from "./call.js";

const MAX_KEYS = 100_000;
const SHARED = -1;

interface Bucket {
  used: number;
  at: number;
}

/**
 * A fallback that gives each key `count` units at once, and `count` per period on average. Each process
 * counts alone, so pass its share of the real limit. It tracks 100,000 keys; more share one bucket.
 */
export class LocalLimit {
  readonly #count: number;
  readonly #periodMs: number;
  readonly #buckets = new Map<number, Bucket>();
  #seed?: Uint32Array;
  #swept = -Infinity;

  constructor(count: number, periodMs: number) {
    this.#count = wholeNumber("count", count, 1);
    this.#periodMs = wholeNumber("periodMs", periodMs, 1);
  }

  /** @internal */
  decide(key: string, cost: number, now: number): Decision {
    const slot = this.#slot(key, now);
    let used = this.#used(this.#buckets.get(slot), now);
    const allowed = used + cost <= this.#count;
    let retryAfterMs = 0;
    if (allowed) {
      used += cost;
      this.#buckets.set(slot, { used, at: now });
    } else {
      retryAfterMs = cost > this.#count ? -1 : this.#refill(used - (this.#count - cost));
    }
    const remaining = Math.floor(this.#count - used);
    const decision: Decision = {
      allowed, limit: this.#count, remaining, retryAfterMs, resetAfterMs: this.#refill(used), delayMs: 0, reason: "fallback", flags: [],
    };
    details.set(decision, { moreIn: Math.ceil(this.#refill(used % 1 || Math.min(used, 1)) / 1000) });
    return decision;
  }

  #used(bucket: Bucket | undefined, now: number): number {
    return bucket ? Math.max(0, bucket.used - ((now - bucket.at) * this.#count) / this.#periodMs) : 0;
  }

  #refill(units: number): number {
    return Math.ceil((units * this.#periodMs) / this.#count);
  }

  /** Live buckets are never evicted, which would reset them. */
  #slot(key: string, now: number): number {
    if (this.#buckets.size >= MAX_KEYS && now - this.#swept >= 1000) {
      this.#swept = now;
      for (const [slot, bucket] of this.#buckets) {
        if (this.#used(bucket, now) === 0) this.#buckets.delete(slot);
      }
    }
    const slot = this.#hash(key);
    return this.#buckets.size < MAX_KEYS || this.#buckets.has(slot) ? slot : SHARED;
  }

  /** 53 bits, so that long keys take no more memory than short ones. */
  #hash(key: string): number {
    this.#seed ??= crypto.getRandomValues(new Uint32Array(2)); // some runtimes forbid this while a module loads
    let [high = 0, low = 0] = this.#seed;
    for (let i = 0; i < key.length; i++) {
      high = Math.imul(high ^ key.charCodeAt(i), 0x85ebca6b);
      high ^= high >>> 13;
      low = Math.imul(low ^ high, 0xc2b2ae35);
      low ^= low >>> 16;
    }
    return (high >>> 11) * 2 ** 32 + (low >>> 0);
  }
}
