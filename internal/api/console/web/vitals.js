const windowSeconds = 60;

/** An older release reports no answers, so the calls that it has timed stand in. @param {Vitals} v */
const answers = (v) => v.answers ?? { all: v.latency.at(-1) ?? 0, degraded: 0 };

/** @param {number[]} sum @param {number[]} before @param {number[]} after */
const addGrowth = (sum, before, after) => after.forEach((n, i) => (sum[i] = (sum[i] ?? 0) + n - (before[i] ?? 0)));

/** Returns an upper bound of the 99th percentile in ms, if there were calls. @param {number[]} upTo */
function p99(upTo) {
  const timed = upTo.at(-1);
  return timed ? 2 ** upTo.findIndex((n) => n >= 0.99 * timed) / 1000 : undefined;
}

/** Error rates and latency over up to a minute, from the growth of each process's counters. */
export class Gauges {
  /** @type {Map<string, {time: number, vitals: Vitals}[]>} */
  #samples = new Map();

  /** @param {Overview} overview */
  add({ nodes }) {
    const time = performance.now() / 1000; // that of the overview is in whole seconds
    for (const { id, started_ms, vitals } of nodes) {
      const process = `${id} ${started_ms}`;
      if (vitals) this.#samples.set(process, [...(this.#samples.get(process) ?? []), { time, vitals }]);
    }
    for (const [process, samples] of this.#samples) {
      const recent = samples.filter((s) => s.time >= time - windowSeconds);
      if (recent.length) this.#samples.set(process, recent);
      else this.#samples.delete(process);
    }
  }

  /** Returns errors per second by code, an upper bound of the 99th percentile in ms, and how the calls ended.
   * Unknown figures are undefined.
   * @param {Member[]} nodes */
  read(nodes) {
    /** @type {Map<string, number> | undefined} */
    let errors;
    /** @type {Calls} */
    const calls = { answered: 0, degraded: 0, errors: new Map() };
    /** @type {number[]} */
    const upTo = [];
    for (const { first, last } of this.#spans(nodes)) {
      errors ??= new Map();
      for (const [code, n] of Object.entries(last.vitals.errors)) {
        const added = n - (first.vitals.errors[code] ?? 0);
        if (added <= 0) continue;
        errors.set(code, added / (last.time - first.time) + (errors.get(code) ?? 0));
        calls.errors.set(code, added + (calls.errors.get(code) ?? 0));
      }
      const [before, after] = [answers(first.vitals), answers(last.vitals)];
      calls.answered += after.all - before.all;
      calls.degraded += after.degraded - before.degraded;
      addGrowth(upTo, first.vitals.latency, last.vitals.latency);
    }
    return { errors, calls: errors && calls, p99: p99(upTo) };
  }

  /** Returns the commands that were called, most frequent first. @param {Member[]} nodes @returns {CommandRates[]} */
  commands(nodes) {
    /** @type {Map<string, {calls: number, errors: number, upTo: number[]}>} */
    const sums = new Map();
    for (const { first, last } of this.#spans(nodes)) {
      for (const [name, after] of Object.entries(last.vitals.commands ?? {})) {
        const before = first.vitals.commands?.[name] ?? { errors: 0, latency: [] };
        const sum = sums.get(name) ?? { calls: 0, errors: 0, upTo: [] };
        sum.calls += ((after.latency.at(-1) ?? 0) - (before.latency.at(-1) ?? 0)) / (last.time - first.time);
        sum.errors += (after.errors - before.errors) / (last.time - first.time);
        addGrowth(sum.upTo, before.latency, after.latency);
        if (sum.calls > 0) sums.set(name, sum);
      }
    }
    return [...sums].map(([name, { calls, errors, upTo }]) => ({ name, calls, errors, p99: p99(upTo) })).toSorted((a, b) => b.calls - a.calls);
  }

  /** Returns how many seconds the figures cover: fewer than a minute after the page was opened, hidden or paused.
   * @param {Member[]} nodes */
  seconds(nodes) {
    return Math.floor(Math.max(0, ...this.#spans(nodes).map(({ first, last }) => last.time - first.time)));
  }

  /** Returns the first and the last sample of each node that has two. @param {Member[]} nodes */
  #spans(nodes) {
    return nodes.flatMap(({ id, started_ms }) => {
      const samples = this.#samples.get(`${id} ${started_ms}`) ?? [];
      const [first, last] = [samples[0], samples.at(-1)];
      return first && last && last.time - first.time >= 1 ? [{ first, last }] : [];
    });
  }
}
