// The same handler and the same outage of the store, in the four blocks that run handlers.
import { expect, test } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import type { Claim } from '../../../src/blocks/core/claim/claim.ts'
import { inVirtualTime } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { withOutages } from '../../../src/blocks/core/testing/store-outage.ts'

const OUTAGE = { fromMs: 1_000, untilMs: 13_000 }
/** During the outage, just after it, and five seconds later. */
const RETURNS_MS = [12_000, 13_100, 18_000]
const PATIENT = { retryForMs: 3_600_000 }

type Handle = (claim: Claim) => Promise<void>

const blocks = {
  async job(dure: Dure, handle: Handle) {
    await dure.queue('q').work(handle, PATIENT)
    await dure.queue('q').add(1)
  },
  async step(dure: Dure, handle: Handle) {
    const saga = dure.saga('s', (steps) => steps.step('a', handle), { undoOn: [], ...PATIENT })
    await saga.work()
    await saga.start(1, { id: 'a' })
  },
  async event(dure: Dure, handle: Handle) {
    await dure.topic('t').subscribe('g', handle, PATIENT)
    await dure.topic('t').publish(1)
  },
  async schedule(dure: Dure, handle: Handle) {
    let first: string | undefined
    dure.schedule('c', { everyMs: 500 }, (run) => ((first ??= run.id) === run.id ? handle(run) : undefined))
  },
}

interface Tools {
  readonly claim: Claim
  /** Resolves when it is time to return. */
  readonly work: () => Promise<unknown>
  readonly write: () => Promise<unknown>
}

/** Each returns whether it has finished its work. */
const handlers: Record<string, (tools: Tools) => Promise<boolean>> = {
  'ignores its signal': ({ work }) => work().then(() => true),
  'returns if aborted': ({ claim: { signal }, work }) => work().then(() => !signal.aborted),
  'reads its signal late': ({ claim, work }) => work().then(() => !claim.signal.aborted),
  'catches a failed write': ({ write, work }) =>
    work()
      .then(write)
      .then(
        () => true,
        () => false,
      ),
  'writes with holding': ({ write, work }) =>
    write()
      .then(work)
      .then(() => true),
}

async function fateOf(
  block: keyof typeof blocks,
  handler: (tools: Tools) => Promise<boolean>,
  returnsMs: number,
): Promise<string> {
  let [calls, finished] = [0, 0]
  await inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const outage = withOutages(store)
    void sleep(OUTAGE.fromMs).then(() => (outage.isDown = true))
    void sleep(OUTAGE.untilMs).then(() => (outage.isDown = false))
    await blocks[block](dure, async (claim) => {
      const write = () => dure.transact((tx) => tx.put(dure.keyspace('k'), 'a', 1), { holding: claim })
      if (++calls > 1 || (await handler({ claim, write, work: () => sleep(returnsMs) }))) finished++
    })
    await sleep(45_000)
  })
  if (finished === 0) return 'UNFINISHED'
  return finished > 1 ? 'twice' : calls > 1 ? 'retried' : 'once'
}

test('the outcome of a handler whose lease ends, for each block and kind of handler', async () => {
  const names = Object.keys(blocks) as (keyof typeof blocks)[]
  const lines = [['', ...names]]
  for (const [style, handler] of Object.entries(handlers)) {
    for (const ms of RETURNS_MS) {
      lines.push([`${style}, ${ms} ms`])
      for (const block of names) lines.at(-1)!.push(await fateOf(block, handler, ms))
    }
  }
  const table = lines.map((cells) =>
    cells
      .map((cell, i) => cell.padEnd(i === 0 ? 33 : 12))
      .join('')
      .trimEnd(),
  )
  expect(`\n${table.join('\n')}\n`).toMatchInlineSnapshot(`
    "
                                     job         step        event       schedule
    ignores its signal, 12000 ms     once        once        once        once
    ignores its signal, 13100 ms     once        once        once        once
    ignores its signal, 18000 ms     once        once        once        once
    returns if aborted, 12000 ms     retried     retried     retried     retried
    returns if aborted, 13100 ms     retried     retried     retried     retried
    returns if aborted, 18000 ms     retried     retried     retried     retried
    reads its signal late, 12000 ms  retried     retried     retried     retried
    reads its signal late, 13100 ms  retried     retried     retried     retried
    reads its signal late, 18000 ms  retried     retried     retried     retried
    catches a failed write, 12000 ms retried     retried     retried     retried
    catches a failed write, 13100 ms once        once        retried     retried
    catches a failed write, 18000 ms once        once        retried     retried
    writes with holding, 12000 ms    once        once        once        once
    writes with holding, 13100 ms    once        once        once        once
    writes with holding, 18000 ms    once        once        once        once
    "
  `)
})

test.each([
  [{}, 'retry', [25]],
  [{ attempts: 1 }, 'retry', [5]],
  [{}, 'undo', [5]],
] as const)(
  'a step with %j that returned because its sibling failed, after a %s',
  (options, repair, expected) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start({ logger: recordingLogger() })
      const seen: unknown[] = []
      let isDown = true
      const answer = async ({ signal }: Claim) => {
        let words = 0
        for (; words < 25 && !signal.aborted; words++) await sleep(1_000)
        return words
      }
      const notify = () => sleep(4_500).then(() => void expect(isDown).toBe(false))
      const saga = dure.saga(
        'reply',
        async (steps) => {
          const [words] = await Promise.all([
            steps.step('answer', answer, { ...options, undo: ({ result }) => void seen.push(result) }),
            steps.step('notify', notify, { attempts: 1 }),
          ])
          await steps.step('send', () => void seen.push(words))
        },
        { undoOn: [] },
      )
      await saga.work()
      const run = await saga.start(0, { id: 'a' })
      await sleep(10_000)
      isDown = false
      await (repair === 'retry' ? run.retry() : run.cancel())
      await sleep(40_000)
      expect(seen).toEqual(expected)
    }),
)

test.each([
  ['recovers', 10 * 60_000, { calls: 2, undone: [] }],
  ['is cancelled during the repetition', 0, { calls: 2, undone: ['booking 2'] }],
])(
  'a step that was cut short is repeated once, and keeps a result, while its run %s',
  (_, downMs, expected) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start({ logger: recordingLogger() })
      const seen = { calls: 0, undone: [] as unknown[] }
      let isDown = true
      const book = async ({ signal }: Claim) => {
        const call = ++seen.calls
        await sleep(25_000)
        if (call > 1) signal.throwIfAborted()
        return `booking ${call}`
      }
      const saga = dure.saga('trip', (steps) =>
        Promise.all([
          steps.step('book', book, { undo: ({ result }) => void seen.undone.push(result) }),
          steps.step('notify', () => void expect(isDown).toBe(false), { attempts: 5 }),
        ]),
      )
      await saga.work()
      const run = await saga.start(0, { id: 'a' })
      while (seen.calls < 2) await sleep(500).then(() => run.retry())
      if (downMs === 0) await run.cancel()
      for (let waitedMs = 0; waitedMs < downMs; waitedMs += 60_000)
        await sleep(60_000).then(() => run.retry())
      isDown = false
      await run.retry()
      await sleep(60_000)
      expect(seen).toEqual(expected)
    }),
)
