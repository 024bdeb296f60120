import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'
import { MINUTE, range } from '../../support/virtual-dure.ts'

const CONTINUE = { ifDisconnected: 'continue' } as const

/** Starts a process whose store is down between the first second and `untilMs`. */
function cutOff({ start, sleep }: Processes, untilMs: number) {
  const process = start({ logger: recordingLogger() })
  const outage = withOutages(process.store)
  void sleep(1_000).then(() => (outage.isDown = true))
  void sleep(untilMs).then(() => (outage.isDown = false))
  return { ...process, outage }
}

type Handle = (claim: Claim) => Promise<void>
type Options = Partial<typeof CONTINUE> & { readonly concurrency?: number }

/** Each starts a worker, and the same piece of work. */
const starts = {
  async job(dure: Dure, handle: Handle, options: Options) {
    await dure.queue('q').add(0, { idempotencyKey: 'a' })
    return dure.queue('q').work(handle, options)
  },
  async batch(dure: Dure, handle: Handle, options: Options) {
    for (const idempotencyKey of ['a', 'b']) await dure.queue('q').add(0, { idempotencyKey })
    return dure.queue('q').workMany(([job]) => handle(job!), { size: 2, ...options })
  },
  async step(dure: Dure, handle: Handle, options: Options) {
    const saga = dure.saga('s', (steps) => steps.step('a', handle, { timeoutMs: 60 * MINUTE }))
    await saga.start(undefined, { id: 'a' })
    return saga.work(options)
  },
}
const kinds = ['job', 'batch', 'step'] as const

/** A handler whose first call takes `ms`, and ends silently if its signal has aborted. */
function streaming({ sleep }: Processes, ms: number) {
  const ends: string[] = []
  let calls = 0
  const handle: Handle = async ({ signal }) => {
    if (calls++ === 0) await sleep(ms)
    ends.push(signal.aborted ? 'aborted' : 'finished')
  }
  return { ends, handle }
}

const cases = kinds.flatMap((kind) =>
  [1, 3].flatMap((count) => [12_000, 13_100, 40_000].map((ms) => ({ kind, count, ms }))),
)

test.for(cases)('a return after an abort is ignored: %j', ({ kind, count, ms }) =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, ms)
    for (const _ of range(count))
      await starts[kind](cutOff(processes, 13_000).dure, handle, { concurrency: count })
    await processes.sleep(1.5 * MINUTE)
    expect(ends.sort()).toEqual(['aborted', 'finished', ...(kind === 'batch' ? ['finished'] : [])])
  }),
)

test.for([...cases, { kind: 'job', count: 2, ms: 11 * MINUTE } as const])(
  'with continue, an outage repeats nothing: %j',
  ({ kind, count, ms }) =>
    inVirtualTime(async (processes) => {
      const { ends, handle } = streaming(processes, ms)
      for (const _ of range(count))
        await starts[kind](cutOff(processes, 13_000).dure, handle, { concurrency: count, ...CONTINUE })
      await processes.sleep(ms + MINUTE)
      expect(ends).toEqual(['finished'])
    }),
)

test.for(kinds)('with continue, a %s that another worker has taken aborts when the store returns', (kind) =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 32_000)
    await starts[kind](cutOff(processes, 30_000).dure, handle, CONTINUE)
    await processes.sleep(500)
    await starts[kind](processes.start().dure, handle, CONTINUE)
    await processes.sleep(MINUTE)
    expect([ends[0], ends.at(-1)]).toEqual(['finished', 'aborted'])
  }),
)

test.for(kinds)('with continue, a %s is kept beside a worker that has seen no outage', (kind) =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 2 * MINUTE)
    const { store, dure } = processes.start({ logger: recordingLogger() })
    const outage = withOutages(store)
    await starts[kind](dure, handle, CONTINUE)
    // The second outage ends the row that the worker has renewed after the first. The other workers lack the option.
    for (const _ of range(2)) {
      await processes.sleep(1_000)
      outage.isDown = true
      await processes.sleep(11_000)
      await starts[kind](processes.start().dure, handle, {})
      await processes.sleep(4_000)
      outage.isDown = false
      await processes.sleep(20_000)
    }
    await processes.sleep(2 * MINUTE)
    expect(ends).toEqual(['finished'])
  }),
)

test.for([
  { holder: CONTINUE, other: {}, endsAfter13s: [] },
  { holder: {}, other: CONTINUE, endsAfter13s: ['finished'] },
])(
  'only the option of a crashed worker delays the recovery of its job: %j',
  ({ holder, other, endsAfter13s }) =>
    inVirtualTime(async (processes) => {
      const { ends, handle } = streaming(processes, 10 * MINUTE)
      const first = processes.start()
      await starts.job(first.dure, handle, holder)
      await processes.sleep(500)
      await starts.job(processes.start().dure, handle, other)
      first.kill()
      await processes.sleep(13_000)
      expect(ends).toEqual(endsAfter13s)
      await processes.sleep(8_000)
      expect(ends).toEqual(['finished'])
    }),
)

test('workers that each live for three seconds recover the job of a crashed worker with continue', () =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 10 * MINUTE)
    const first = processes.start()
    await starts.job(first.dure, handle, CONTINUE)
    await processes.sleep(500)
    first.kill()
    for (const _ of range(8)) {
      const worker = await starts.job(processes.start().dure, handle, CONTINUE)
      await processes.sleep(3_000)
      await worker.close()
    }
    expect(ends).toEqual(['finished'])
  }))

test.for(kinds)('a run until idle finishes the %s of a crashed worker with continue', (kind) =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 60 * MINUTE)
    const first = processes.start()
    await starts[kind](first.dure, handle, CONTINUE)
    await processes.sleep(500)
    first.kill()
    await processes.sleep(MINUTE)
    const { dure } = processes.start()
    await starts[kind](dure, handle, CONTINUE)
    await dure.close({ whenIdle: true, timeoutMs: 50_000 })
    expect(ends[0]).toBe('finished')
  }),
)

test('a second outage does not use up the time that a worker with continue has to reconnect', () =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 2 * MINUTE)
    const holder = cutOff(processes, 34_000)
    await starts.job(holder.dure, handle, CONTINUE)
    const other = cutOff(processes, 14_000)
    await starts.job(other.dure, handle, CONTINUE)
    await processes.sleep(19_000)
    other.outage.isDown = true
    await processes.sleep(11_000)
    other.outage.isDown = false
    await processes.sleep(2 * MINUTE)
    expect(ends).toEqual(['finished'])
  }))

test.for(kinds)('a %s that continues without its lease goes to another process when its own dies', (kind) =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 10 * MINUTE)
    const first = cutOff(processes, 13_000)
    await starts[kind](first.dure, handle, CONTINUE)
    await processes.sleep(20_000)
    await starts[kind](processes.start().dure, handle, {})
    await processes.sleep(20_000)
    expect(ends).toEqual([])
    first.kill()
    await processes.sleep(13_000 + 8_000)
    expect(ends[0]).toBe('finished')
  }),
)

test.for(kinds)('a kept %s does not hold up a shutdown during the outage', (kind) =>
  inVirtualTime(async (processes) => {
    const worker = await starts[kind](
      cutOff(processes, 60 * MINUTE).dure,
      streaming(processes, 15_000).handle,
      CONTINUE,
    )
    await processes.sleep(30_000)
    expect(await Promise.race([worker.close().then(() => 'closed'), processes.sleep(10_000)])).toBe('closed')
  }),
)

test('a kept job is running, keeps its key, can be cancelled, and does not hold the aborted work of its process', () =>
  inVirtualTime(async (processes) => {
    const { dure } = cutOff(processes, 13_000)
    const [kept, other] = [streaming(processes, 45_000), streaming(processes, 12_000)]
    const queue = dure.queue('kept', { key: () => 'a', perKey: { concurrency: 1 } })
    const [job] = await queue.addMany([1, 2])
    await queue.work(kept.handle, { concurrency: 2, ...CONTINUE })
    await starts.job(dure, other.handle, {})
    await processes.sleep(40_000)
    expect([(await queue.get(job!.id).state())?.state, other.ends]).toEqual([
      'running',
      ['aborted', 'finished'],
    ])
    await queue.get(job!.id).cancel()
    await processes.sleep(20_000)
    expect(kept.ends).toEqual(['aborted', 'finished'])
  }))

test.for(['job', 'step'] as const)('the confirmation of a kept %s does not abort it', (kind) =>
  inVirtualTime(async (processes) => {
    const { dure } = cutOff(processes, 13_000)
    const { ends, handle } = streaming(processes, 20_000)
    await starts[kind](
      dure,
      (claim) => dure.transact(async (tx) => tx.confirm(claim)).then(() => handle(claim)),
      CONTINUE,
    )
    await processes.sleep(MINUTE)
    expect(ends).toEqual(['finished'])
  }),
)

test('with continue, parallel steps finish once, and a step inside a lock aborts', () =>
  inVirtualTime(async (processes) => {
    const { dure } = cutOff(processes, 15_000)
    const [short, long, locked] = [12_000, 28_000, 20_000].map((ms) => streaming(processes, ms))
    const sagas = [
      dure.saga(
        'parallel',
        async (steps) =>
          void (await Promise.all([steps.step('a', short!.handle), steps.step('b', long!.handle)])),
      ),
      dure.saga('locked', (steps) => dure.lock('l', () => steps.step('a', locked!.handle))),
    ]
    for (const saga of sagas) await saga.work(CONTINUE)
    const runs = await Promise.all(sagas.map((saga) => saga.start(undefined, { id: 'a' })))
    await processes.sleep(MINUTE)
    expect([short!.ends, long!.ends, locked!.ends.sort()]).toEqual([
      ['finished'],
      ['finished'],
      ['aborted', 'finished'],
    ])
    for (const run of runs) expect((await run.state())?.state).toBe('done')
  }))

test('after the outage, a kept saga retries a failed step and takes a lock, without aborting a sibling', () =>
  inVirtualTime(async (processes) => {
    const { dure } = cutOff(processes, 13_000)
    const [long, locked] = [streaming(processes, 28_000), streaming(processes, 1_000)]
    const saga = dure.saga('s', async (steps) => {
      const flaky = steps.step('flaky', async ({ attempt }) => {
        if (attempt === 1) throw await processes.sleep(22_000).then(() => new Error('503'))
      })
      await Promise.all([steps.step('long', long.handle), flaky])
      await dure.lock('l', () => steps.step('locked', locked.handle))
    })
    await saga.work(CONTINUE)
    await saga.start(undefined, { id: 'a' })
    await processes.sleep(MINUTE)
    expect([long.ends, locked.ends]).toEqual([['finished'], ['finished']])
  }))

test('a kept job does not hold the aborted job of a full worker in its process', () =>
  inVirtualTime(async (processes) => {
    const { dure } = cutOff(processes, 13_000)
    const aborted = streaming(processes, 10 * MINUTE)
    await dure.queue('kept').add(1)
    await dure.queue('kept').work(streaming(processes, 10 * MINUTE).handle, CONTINUE)
    await starts.job(dure, aborted.handle, {})
    await processes.sleep(20_000)
    await starts.job(processes.start().dure, aborted.handle, {})
    await processes.sleep(20_000)
    expect(aborted.ends).toEqual(['finished'])
  }))

test('a kept job that times out holds its key until its handler returns, and no longer', () =>
  inVirtualTime(async (processes) => {
    const { ends, handle } = streaming(processes, 50_000)
    const queue = cutOff(processes, 13_000).dure.queue('q', { key: () => 'a', perKey: { concurrency: 1 } })
    await queue.add(1)
    await queue.work(handle, { concurrency: 2, timeoutMs: 25_000, graceMs: 5 * MINUTE, ...CONTINUE })
    await processes.sleep(56_000)
    expect(ends).toEqual(['aborted', 'finished'])
  }))
