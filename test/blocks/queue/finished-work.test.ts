import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import type { Around } from '../../../src/blocks/core/around.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'
import { MINUTE, range } from '../../support/virtual-dure.ts'

/** Starts processes whose store is down between the first second and `untilMs`. */
function withOutage({ start, sleep }: Processes, count: number, untilMs: number, options = {}) {
  return range(count).map(() => {
    const { dure, store } = start({ logger: recordingLogger(), ...options })
    const outage = withOutages(store)
    void sleep(1_000).then(() => (outage.isDown = true))
    void sleep(untilMs).then(() => (outage.isDown = false))
    return dure
  })
}

const cases = [1, 3].flatMap((workers) =>
  [
    { handlerMs: 2_000, untilMs: 13_000 },
    { handlerMs: 12_000, untilMs: 13_000 },
    { handlerMs: 18_000, untilMs: 13_000 },
    { handlerMs: 2_000, untilMs: 10 * MINUTE },
  ].map((each) => ({ workers, ...each })),
)

test.for(cases)(
  'a job that finishes around an outage of the store runs once: %j',
  ({ workers, handlerMs, untilMs }) =>
    inVirtualTime(async (processes) => {
      const runs = range(6).map(() => 0)
      const queues = withOutage(processes, workers, untilMs).map((dure) =>
        dure.queue<number, string>('mails'),
      )
      const jobs = await queues[0]!.addMany(range(6), { attempts: (number) => 1 + (number % 2) })
      for (const queue of queues)
        await queue.work(
          ({ data }) => {
            runs[data]!++
            return processes.sleep(handlerMs).then(() => 'sent')
          },
          { concurrency: 6 / workers + 1 },
        )
      await processes.sleep(untilMs + MINUTE)
      for (const { id } of jobs)
        expect(await queues[0]!.get(id).state()).toMatchObject({ state: 'done', result: 'sent', runs: 1 })
      expect(runs).toEqual([1, 1, 1, 1, 1, 1])
    }),
)

test.for(cases)(
  'a saga step that finishes around an outage of the store runs once: %j',
  ({ workers, handlerMs, untilMs }) =>
    inVirtualTime(async (processes) => {
      const calls: string[] = []
      const sagas = withOutage(processes, workers, untilMs).map((dure) =>
        dure.saga(
          'order',
          async (steps) => {
            const call = (name: string, ms: number) =>
              steps.step(
                name,
                () => {
                  calls.push(name)
                  return processes.sleep(ms)
                },
                { attempts: 1 },
              )
            await Promise.all([call('charge', handlerMs), call('reserve', handlerMs + 500)])
            await call('ship', 10)
          },
          { undoOn: [] },
        ),
      )
      for (const saga of sagas) await saga.work({ concurrency: 4 })
      const run = await sagas[0]!.start(undefined, { id: 'a' })
      await processes.sleep(untilMs + MINUTE)
      expect([(await run.state())?.state, calls]).toEqual(['done', ['charge', 'reserve', 'ship']])
    }),
)

test('an outcome is refused once another worker has taken the job', () =>
  inVirtualTime(async (processes) => {
    const cutOff = withOutage(processes, 1, MINUTE)[0]!.queue<void, string>('mails')
    await cutOff.work(() => processes.sleep(2_000).then(() => 'first'))
    const { id } = await cutOff.add()
    await processes.sleep(500)
    const healthy = processes.start().dure.queue<void, string>('mails')
    await healthy.work(() => 'second')
    await processes.sleep(2 * MINUTE)
    expect(await healthy.get(id).state()).toMatchObject({ result: 'second', runs: 2 })
  }))

test('a handler that hangs after an outage holds its job only for ten minutes', () =>
  inVirtualTime(async (processes) => {
    const queue = withOutage(processes, 1, 13_000)[0]!.queue<void, string>('mails')
    await queue.work(({ attempt }) => (attempt === 1 ? new Promise(() => {}) : 'sent'), { concurrency: 2 })
    const { id } = await queue.add()
    await processes.sleep(11 * MINUTE)
    expect(await queue.get(id).state()).toMatchObject({ result: 'sent' })
  }))

test('an outcome that cannot be stored does not hold up a shutdown', () =>
  inVirtualTime(async (processes) => {
    const queue = withOutage(processes, 1, 60 * MINUTE)[0]!.queue('mails')
    const worker = await queue.work(() => processes.sleep(2_000))
    await queue.add(0)
    await processes.sleep(MINUTE)
    const closed = worker.close().then(() => 'closed')
    expect(await Promise.race([closed, processes.sleep(10_000)])).toBe('closed')
  }))

test('a handler that stops because its claim is lost counts as a crash', () =>
  inVirtualTime(async (processes) => {
    const queue = withOutage(processes, 1, 13_000)[0]!.queue<void, string>('mails')
    let runs = 0
    await queue.work(
      async ({ signal }) => {
        if (++runs === 1) await processes.sleep(12_000)
        signal.throwIfAborted()
        return 'sent'
      },
      { attempts: 1, crashes: 1 },
    )
    const { id } = await queue.add()
    await processes.sleep(MINUTE)
    expect(await queue.get(id).state()).toMatchObject({ result: 'sent', attempts: 1, runs: 2 })
  }))

test.for([1_000, 7_000])(
  'a job and a step that check their signal every %i ms, and stop, run again',
  (everyMs) =>
    inVirtualTime(async (processes) => {
      const dure = withOutage(processes, 1, 11_000)[0]!
      const exportRows = async ({ signal }: { readonly signal: AbortSignal }) => {
        let rows = 0
        for (; rows < 21_000 / everyMs && !signal.aborted; rows++) await processes.sleep(everyMs)
        return rows * everyMs
      }
      const queue = dure.queue<void, number>('exports')
      const saga = dure.saga('export', (steps) => steps.step('rows', exportRows), { undoOn: [] })
      await Promise.all([queue.work(exportRows, { concurrency: 2 }), saga.work({ concurrency: 2 })])
      const [job, run] = await Promise.all([queue.add(), saga.start(undefined, { id: 'a' })])
      await processes.sleep(2 * MINUTE)
      expect([await job.result(), await run.result()]).toEqual([21_000, 21_000])
    }),
)

test('a job and a step that fail because of a long outage run again, whatever onError says', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, 20_000)[0]!
    const save = () =>
      processes.sleep(2_000).then(() =>
        dure
          .keyspace('rows')
          .put('a', 1)
          .then(() => 'saved'),
      )
    const queue = dure.queue<void, string>('saves')
    const saga = dure.saga('save', (steps) => steps.step('row', save, { onError: () => 'fail' }), {
      undoOn: [],
    })
    await Promise.all([queue.work(save, { onError: () => 'dead-letter' }), saga.work()])
    const [job, run] = await Promise.all([queue.add(), saga.start(undefined, { id: 'a' })])
    await processes.sleep(2 * MINUTE)
    expect([await job.result(), await run.result({ waitMs: 0 })]).toEqual(['saved', 'saved'])
  }))

test('the only worker does not take over its own job, which returns minutes after an outage', () =>
  inVirtualTime(async (processes) => {
    const queue = withOutage(processes, 1, 13_000)[0]!.queue<void, void>('videos')
    await queue.work(() => processes.sleep(5 * MINUTE), { concurrency: 2, attempts: 1 })
    const { id } = await queue.add()
    await processes.sleep(6 * MINUTE)
    expect(await queue.get(id).state()).toMatchObject({ state: 'done', runs: 1 })
  }))

const around: Around = (_, next) => next()

test.for(cases)('a job inside around that finishes around an outage runs once: %j', (each) =>
  inVirtualTime(async (processes) => {
    const queues = withOutage(processes, each.workers, each.untilMs, { around }).map((dure) =>
      dure.queue<void, void>('mails'),
    )
    for (const queue of queues) await queue.work(() => processes.sleep(each.handlerMs), { concurrency: 2 })
    const job = await queues[0]!.add()
    await processes.sleep(each.untilMs + MINUTE)
    expect(await queues[0]!.get(job.id).state()).toMatchObject({ state: 'done', runs: 1 })
  }),
)

test.for(cases)('a batch that finishes around an outage runs once: %j', (each) =>
  inVirtualTime(async (processes) => {
    const queues = withOutage(processes, each.workers, each.untilMs).map((dure) =>
      dure.queue<number, void>('mails'),
    )
    const jobs = await queues[0]!.addMany(range(3))
    for (const queue of queues)
      await queue.workMany(() => processes.sleep(each.handlerMs), { size: 3, concurrency: 2 })
    await processes.sleep(each.untilMs + MINUTE)
    for (const { id } of jobs)
      expect(await queues[0]!.get(id).state()).toMatchObject({ state: 'done', runs: 1 })
  }),
)

test('all jobs of a batch run again if its handler stops at the signal of one', () =>
  inVirtualTime(async (processes) => {
    const queue = withOutage(processes, 1, 20_000)[0]!.queue<number, void>('mails')
    const sent: number[] = []
    await queue.addMany(range(3))
    await queue.workMany(
      async (jobs) => {
        await processes.sleep(12_000)
        if (!jobs[0]!.signal.aborted) sent.push(...jobs.map(({ data }) => data))
      },
      { size: 3 },
    )
    await processes.sleep(3 * MINUTE)
    expect(sent.sort()).toEqual([0, 1, 2])
  }))

test.for([
  { handler: 'returns at its abort', end: (claim: Claim) => claim.signal.aborted, isWarned: true },
  { handler: 'throws at its abort', end: (claim: Claim) => claim.signal.throwIfAborted(), isWarned: false },
  { handler: 'ignores its signal', end: () => {}, isWarned: false },
])('after a lost lease, a job or a step that $handler is reported: $isWarned', ({ end, isWarned }) =>
  inVirtualTime(async (processes) => {
    const logger = recordingLogger()
    const dure = withOutage(processes, 1, 13_000, { logger, around })[0]!
    const handle = (claim: Claim) => processes.sleep(14_000).then(() => void end(claim))
    const queue = dure.queue<void, void>('exports')
    const saga = dure.saga('export', (steps) => steps.step('rows', handle), { undoOn: [] })
    await Promise.all([queue.work(handle), saga.work()])
    const [job] = await Promise.all([queue.add(), saga.start(undefined, { id: 'a' })])
    await processes.sleep(2 * MINUTE)
    const warnings = logger.entries.filter(({ event }) => event === 'returned-after-abort')
    expect(warnings).toMatchObject(isWarned ? [{ job: job.id }, { step: 'rows' }] : [])
  }),
)

/** Runs `handle` as a job, a batch, a step and a compensation, and returns those for which it returned true. */
async function inEachHandler(processes: Processes, dure: Dure, handle: (claim: Claim) => Promise<boolean>) {
  const finished: string[] = []
  const as = (kind: string) => async (claim: Claim) => void ((await handle(claim)) && finished.push(kind))
  const [jobs, batches] = [dure.queue<void>('jobs'), dure.queue<void>('batches')]
  const step = dure.saga('step', (steps) => steps.step('work', as('step')), { undoOn: [] })
  const undo = dure.saga(
    'undo',
    async (steps) => {
      await steps.step('work', () => {}, { undo: as('undo') })
      throw new RangeError('out of stock')
    },
    { undoOn: [RangeError] },
  )
  await jobs.work(as('job'), { concurrency: 2 })
  await batches.workMany(([job]) => as('batch')(job!), { size: 2, concurrency: 2 })
  for (const saga of [step, undo]) await saga.work({ concurrency: 2 })
  for (const saga of [step, undo]) await saga.start(undefined, { id: 'a' })
  await Promise.all([jobs.add(), batches.add()])
  await processes.sleep(5 * MINUTE)
  return finished.sort()
}

test('a handler that first reads its signal long after an outage, and stops, runs again', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, 15_000)[0]!
    const handle = (claim: Claim) => processes.sleep(28_000).then(() => !claim.signal.aborted)
    expect(await inEachHandler(processes, dure, handle)).toEqual(['batch', 'job', 'step', 'undo'])
  }))

test.for(['confirm', 'holding', 'a read'])(
  'a handler that catches a failed commit with %s runs again',
  (kind) =>
    inVirtualTime(async (processes) => {
      const dure = withOutage(processes, 1, MINUTE)[0]!
      const rows = dure.keyspace('rows')
      const handle = async (claim: Claim) => {
        await processes.sleep(14_000)
        const committed =
          kind === 'confirm'
            ? dure.transact(async (tx) => tx.confirm(claim))
            : dure.transact(
                async (tx) => tx.put(rows, 'a', kind === 'a read' ? (await tx.get(rows, 'b')).exists : 1),
                { holding: claim },
              )
        return committed.then(
          () => true,
          () => false,
        )
      }
      expect(await inEachHandler(processes, dure, handle)).toEqual(['batch', 'job', 'step', 'undo'])
    }),
)

test('the compensation of a fan-out that finishes around an outage runs once', () =>
  inVirtualTime(async (processes) => {
    const dure = withOutage(processes, 1, 20_000)[0]!
    const queue = dure.queue<number, void>('seats')
    let undos = 0
    const saga = dure.saga(
      'booking',
      async (steps) => {
        await steps.jobs('reserve', queue, [1, 2], {
          undo: () => processes.sleep(14_000).then(() => undos++),
        })
        throw new RangeError('declined')
      },
      { undoOn: [RangeError] },
    )
    await Promise.all([queue.work(() => {}), saga.work({ concurrency: 2 })])
    await saga.start(undefined, { id: 'a' })
    await processes.sleep(2 * MINUTE)
    expect(undos).toBe(1)
  }))

test.for([
  { handler: 'returns', end: (job: Claim) => job.signal.aborted, runs: 2 },
  { handler: 'throws', end: (job: Claim) => job.signal.throwIfAborted(), runs: 2 },
  { handler: 'ignores it', end: () => {}, runs: 1 },
])('if a batch $handler after one job was cancelled, the other has $runs runs', ({ end, runs }) =>
  inVirtualTime(async ({ start, sleep }) => {
    const queue = start().dure.queue<number, void>('mails')
    const [first, second] = await queue.addMany([1, 2])
    await queue.workMany(([job]) => sleep(4_000).then(() => void end(job!)), { size: 2 })
    await sleep(500)
    await queue.get(first!.id).cancel()
    await sleep(MINUTE)
    expect(await queue.get(second!.id).state()).toMatchObject({ state: 'done', runs })
  }),
)
