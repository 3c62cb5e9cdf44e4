const windowSeconds = 60;

/** An older release reports no answers, so the calls that it has timed stand in. @param {Vitals} v */
const answers = (v) => v.answers ?? { all: v.latency.at(-1) ?? 0, degraded: 0 };

/** Error rates and latency over the last minute, from the growth of each process's counters. */
export class Gauges {
  /** @type {Map<string, {time: number, vitals: Vitals}[]>} */
  #samples = new Map();

  /** @param {Overview} overview */
  add({ time, nodes }) {
    for (const { id, started_ms, vitals } of nodes) {
      const process = `${id} ${started_ms}`;
      if (vitals) this.#samples.set(process, [...(this.#samples.get(process) ?? []), { time, vitals }]);
    }
    for (const [process, samples] of this.#samples) {
      const recent = samples.filter((s) => s.time >= time - windowSeconds && s.time <= time);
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
    for (const { id, started_ms } of nodes) {
      const samples = this.#samples.get(`${id} ${started_ms}`) ?? [];
      const [first, last] = [samples[0], samples.at(-1)];
      if (!first || !last || first.time === last.time) continue;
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
      last.vitals.latency.forEach((n, i) => (upTo[i] = (upTo[i] ?? 0) + n - (first.vitals.latency[i] ?? 0)));
    }
    const timed = upTo.at(-1);
    return { errors, calls: errors && calls, p99: timed ? 2 ** upTo.findIndex((n) => n >= 0.99 * timed) / 1000 : undefined };
  }
}
