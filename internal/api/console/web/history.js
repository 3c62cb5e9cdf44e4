const keepSeconds = 900;

/** Calls by second and process, so that the past stays when a node restarts or is unreachable. */
export class Timeline {
  /** @type {Map<number, Map<string, Second>>} */
  #seconds = new Map();
  #end = 0;

  /** @param {Overview} overview */
  add({ time, nodes }) {
    this.#end = time;
    for (const { id, started_ms, history } of nodes) {
      history?.allowed.forEach((allowed, i) => {
        const second = time - history.allowed.length + i;
        const processes = this.#seconds.get(second) ?? new Map();
        this.#seconds.set(second, processes.set(`${id} ${started_ms}`, { allowed, denied: history.denied[i] ?? 0, commands: history.commands[i] ?? 0 }));
      });
    }
    for (const second of this.#seconds.keys()) {
      if (second < time - keepSeconds || second >= time) this.#seconds.delete(second);
    }
  }

  /**
   * Returns times, allowed, denied and commands for up to span seconds. A second that no node reported is null.
   * @param {number} span @returns {[number[], ...(number | null)[][]]}
   */
  series(span) {
    const from = Math.max(this.#end - span, Math.min(this.#end - 60, ...this.#seconds.keys()));
    const times = Array.from({ length: this.#end - from }, (_, i) => from + i);
    /** @param {keyof Second} field */
    const sums = (field) => times.map((t) => this.#seconds.get(t)).map((s) => (s ? [...s.values()].reduce((n, c) => n + c[field], 0) : null));
    return [times, sums("allowed"), sums("denied"), sums("commands")];
  }
}
