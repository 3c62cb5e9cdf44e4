const windowSeconds = 60;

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

  /** Returns errors per second by code, and an upper bound of the 99th percentile in ms. Unknown figures are undefined.
   * @param {Member[]} nodes */
  read(nodes) {
    /** @type {Map<string, number> | undefined} */
    let errors;
    /** @type {number[]} */
    const upTo = [];
    for (const { id, started_ms } of nodes) {
      const samples = this.#samples.get(`${id} ${started_ms}`) ?? [];
      const [first, last] = [samples[0], samples.at(-1)];
      if (!first || !last || first.time === last.time) continue;
      errors ??= new Map();
      for (const [code, n] of Object.entries(last.vitals.errors)) {
        const rate = (n - (first.vitals.errors[code] ?? 0)) / (last.time - first.time);
        if (rate > 0) errors.set(code, rate + (errors.get(code) ?? 0));
      }
      last.vitals.latency.forEach((n, i) => (upTo[i] = (upTo[i] ?? 0) + n - (first.vitals.latency[i] ?? 0)));
    }
    const calls = upTo.at(-1);
    return { errors, p99: calls ? 2 ** upTo.findIndex((n) => n >= 0.99 * calls) / 1000 : undefined };
  }
}
