import Bottleneck from 'bottleneck';

/** @param {string} id @param {number} port @param {Bottleneck.ConstructorOptions} options */
async function connect(id, port, options) {
  const limiter = new Bottleneck({ id, datastore: 'ioredis', clientOptions: { host: '127.0.0.1', port }, ...options });
  limiter.on('error', (err) => console.error(err)); // a heartbeat can fail during an election
  await limiter.ready();
  return limiter;
}

/** @param {number} port @returns {import('./driver.mjs').Operations} */
export function onBottleneck(port) {
  /** @param {string} id @param {(limiter: Bottleneck) => Promise<unknown>} use */
  async function withReservoir(id, use) {
    const limiter = await connect(id, port, { reservoir: 3, highWater: 0, strategy: Bottleneck.strategy.OVERFLOW });
    return use(limiter).finally(() => limiter.disconnect());
  }
  return {
    hit: (id) => withReservoir(id, async (limiter) => {
      const verdict = await limiter.schedule(async () => 'allow').catch((err) => {
        if (err instanceof Bottleneck.BottleneckError) return 'deny';
        throw err;
      });
      return `${verdict} ${await limiter.currentReservoir()}`;
    }),
    peek: (id) => withReservoir(id, (limiter) => limiter.currentReservoir()),
    refund: (id) => withReservoir(id, (limiter) => limiter.incrementReservoir(1)),
    // Each key of a group takes two channels of one connection, and its second job is woken by a message.
    group: async (keys) => {
      const group = new Bottleneck.Group({ id: 'group', datastore: 'ioredis', clientOptions: { host: '127.0.0.1', port }, maxConcurrent: 1 });
      group.on('error', (err) => console.error(err));
      const names = Array.from({ length: Number(keys) }, (_, i) => `user-${i}`);
      let done = 0;
      const jobs = Promise.all([...names, ...names].map((name) => group.key(name).schedule(async () => done++)));
      await Promise.race([jobs, new Promise((resolve) => setTimeout(resolve, 60_000))]);
      const listed = new Set(await group.clusterKeys());
      await group.disconnect();
      return [done, names.filter((name) => listed.has(name)).length];
    },
    // A job on another port waits for the only slot, and is woken by a message.
    handoff: async (otherPort) => {
      const id = `handoff-${Math.random()}`;
      const first = await connect(id, port, { maxConcurrent: 1 });
      const second = await connect(id, Number(otherPort), { maxConcurrent: 1 });
      /** @type {string[]} */
      const order = [];
      /** @type {Promise<unknown> | undefined} */
      let waiting;
      await first.schedule(async () => {
        const queued = new Promise((resolve) => second.once('queued', resolve));
        waiting = second.schedule(async () => order.push('second'));
        await queued;
        await second.running(); // it has tried to start the job by now
        order.push('first');
      });
      await Promise.race([waiting, new Promise((resolve) => setTimeout(resolve, 30_000))]);
      await Promise.all([first.disconnect(), second.disconnect()]);
      return order;
    },
  };
}
