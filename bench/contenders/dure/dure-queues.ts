import { open } from '../../../src/app/open.ts'
import type { Queue } from '../../../src/blocks/queue/queue.ts'
import { postgres } from '../../../src/engines/postgres/postgres.ts'
import { type JobQueues, type JobTarget, ORDERED_BATCH_SIZE, tenantOf } from '../job-queues.ts'
import { startHttpWorker } from './http-worker.ts'

/** This corresponds to the local queue of graphile-worker. */
const CONCURRENCY = 500
const ORDERED = { key: tenantOf, perKey: { concurrency: 1 } }

export async function openDureQueues({ library, url, httpAddresses = [] }: JobTarget): Promise<JobQueues> {
  const dure = await open(library === 'Dure' ? { engine: postgres({ url }) } : { connect: url.split(',') })
  const queues = new Map<string, Queue<object>>()
  const queueOf = (name: string): Queue<object> => {
    if (!queues.has(name)) queues.set(name, dure.queue<object>(name, { key: tenantOf }))
    return queues.get(name)!
  }
  return {
    create: async () => {},
    add: (queue, data) => queueOf(queue).add(data),
    addMany: (queue, all) => queueOf(queue).addMany(all),
    addInTransaction: (tx, queue, data) => queueOf(queue).add(data, { tx }),
    async work(queue, tuning, handler) {
      const run = ({ data }: { readonly data: object }) => handler(data)
      if (tuning === 'defaults') return dure.queue<object>(queue).work(run)
      if (tuning === 'ordered')
        return dure.queue<object>(queue, ORDERED).work(run, { concurrency: ORDERED_BATCH_SIZE })
      if (typeof tuning === 'string') return queueOf(queue).work(run, { concurrency: CONCURRENCY })
      const { concurrency, keepMs, isOrdered, overHttp } = tuning
      if (!overHttp)
        return dure.queue<object>(queue, { keepMs, ...(isOrdered && ORDERED) }).work(run, { concurrency })
      // The worker processes spread over the nodes, as behind a load balancer.
      return startHttpWorker(
        httpAddresses[process.pid % httpAddresses.length]!,
        { queue, concurrency },
        handler,
      )
    },
    [Symbol.asyncDispose]: () => dure.close(),
  }
}
