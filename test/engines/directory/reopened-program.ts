import { type Dure, open } from '../../../src/entries/index.ts'

export const BLOCKS = ['election', 'event', 'job', 'lock', 'long job', 'saga', 'schedule'] as const

/** Starts one handler of each block. Only the first process creates the work. */
export async function startWork(
  dure: Dure,
  isFirst: boolean,
  handle: (block: string) => unknown,
): Promise<void> {
  const [queue, long, topic] = [dure.queue('q'), dure.queue('long'), dure.topic('t')]
  const saga = dure.saga('s', (steps) => steps.step('one', async () => void (await handle('saga'))))
  if (isFirst) await Promise.all([queue.add(1), long.add(1), topic.publish(1), saga.start(1, { id: 's-1' })])
  await queue.work(async () => void (await handle('job')))
  await long.work(async () => void (await handle('long job')), { ifDisconnected: 'continue' })
  await topic.subscribe('g', () => handle('event'))
  await saga.work()
  dure.elect('e', () => handle('election'))
  dure.schedule('c', { everyMs: 1_000 }, () => handle('schedule'))
  const locked = dure.lock('l', () => handle('lock'), { waitMs: isFirst ? 60_000 : 0 })
  if (!isFirst) await locked
}

// As a program, it holds claims that would last for an hour, until it is killed.
if (process.argv[1] === import.meta.filename) {
  const dure = await open({ directory: process.argv[2]!, livenessTimeoutMs: 3_600_000 })
  await dure.keyspace('own').put('leased', 1, { lease: await dure.lease({ ttlMs: 3_600_000 }) })
  const started = new Set<string>()
  await startWork(dure, true, (block) => {
    if (started.add(block).size === BLOCKS.length) console.log('running')
    return new Promise(() => {})
  })
}
