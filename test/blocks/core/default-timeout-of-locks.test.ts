import { expect, test } from 'vitest'
import type { TestDure } from '../../../src/entries/testing.ts'
import { HOUR, MINUTE, start } from '../../support/virtual-dure.ts'

const untilAborted = (signal: AbortSignal) =>
  new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()))

/** Each of these has its block call the handler until it succeeds. */
const blocks: Record<string, (dure: TestDure, handler: () => Promise<void>) => Promise<unknown>> = {
  job: (dure, handler) => Promise.all([dure.queue('q').work(handler), dure.queue('q').add(1)]),
  event: (dure, handler) =>
    Promise.all([dure.topic('t').subscribe('g', handler), dure.topic('t').publish(1)]),
  step(dure, handler) {
    const saga = dure.saga('s', (steps) => steps.step('book', handler))
    return Promise.all([saga.work(), saga.start(null, { id: 'a' })])
  },
  'nested step'(dure, handler) {
    const saga = dure.saga('s', (steps) =>
      steps.step('outer', () => steps.step('book', handler), { timeoutMs: Infinity }),
    )
    return Promise.all([saga.work(), saga.start(null, { id: 'a' })])
  },
}

test.for(Object.keys(blocks))(
  'the default timeout of a %s aborts the signal of its lock, and the handler is retried although it returns',
  async (block) => {
    const { dure } = await start()
    const reasons: unknown[] = []
    await blocks[block]!(dure, () =>
      dure.lock('ledger', async ({ signal }) => {
        if (reasons.length === 0) await untilAborted(signal)
        reasons.push(signal.reason?.code)
      }),
    )
    await dure.advance(59 * MINUTE)
    expect(reasons).toEqual([])
    await dure.advance(HOUR)
    expect(reasons).toEqual(['timeout', undefined])
  },
)

test('no job of a batch is done if the signal of its lock has aborted', async () => {
  const { dure } = await start()
  const entries = dure.queue('entries')
  const jobs = [await entries.add(1, { handlerTimeoutMs: Infinity }), await entries.add(2)]
  await entries.workMany(() => dure.lock('ledger', ({ signal }) => untilAborted(signal)), {
    size: 2,
    attempts: 1,
  })
  await dure.advance(2 * HOUR)
  for (const { id } of jobs) expect(await entries.get(id).state()).toMatchObject({ state: 'failed' })
})

test('a lock whose signal has aborted is held until its function returns', async () => {
  const { dure } = await start()
  const entries = dure.queue('entries')
  await entries.work(
    () => dure.lock('ledger', ({ signal }) => untilAborted(signal).then(() => dure.sleep(HOUR))),
    {
      attempts: 1,
    },
  )
  await entries.add(1)
  const tryLock = () => dure.lock('ledger', () => 'free', { waitMs: 0 })
  await dure.advance(90 * MINUTE)
  await expect(tryLock()).rejects.toMatchObject({ code: 'not-acquired' })
  await dure.advance(HOUR)
  expect(await tryLock()).toBe('free')
})

test('a long job keeps its result if no signal that it has read is aborted by the timeout', async () => {
  const { dure } = await start()
  const videos = dure.queue<number, string>('videos')
  await videos.work(async () => {
    await dure.lock('read early', ({ signal }) => signal.throwIfAborted())
    await dure.lock('never read', () => dure.sleep(90 * MINUTE))
    return 'ok'
  })
  const { id } = await videos.add(1)
  await dure.advance(100 * MINUTE)
  expect(await videos.get(id).state()).toMatchObject({ state: 'done', runs: 1, result: 'ok' })
})
