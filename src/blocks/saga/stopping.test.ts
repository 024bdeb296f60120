import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import { undoAlways } from './testing/undo-always.ts'

test.for([
  [30_000, ['begin', 'end', 'begin', 'end', 'undo']],
  [1_000, ['begin', 'begin', 'undo']],
] as const)(
  'a retry and a compensation wait up to %d ms for a handler that has timed out',
  ([graceMs, expected]) =>
    inVirtualTime(async ({ start, sleep }) => {
      const logger = recordingLogger()
      const calls: string[] = []
      const slow = () => calls.push('begin') && sleep(20_000).then(() => calls.push('end'))
      const saga = start({ logger }).dure.saga(
        'order',
        (steps) => steps.step('pay', slow, { timeoutMs: 100, attempts: 2, undo: () => calls.push('undo') }),
        undoAlways,
      )
      await saga.work({ graceMs })
      await expect((await saga.start(null, { id: 'a' })).result()).rejects.toThrow(
        'did not end within 100 ms',
      )
      expect(calls).toEqual(expected)
      expect(logger.events().includes('handler-overrun')).toBe(graceMs === 1_000)
    }),
)

test('a cancelled saga keeps the slot of its key until its handler has returned', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const calls: string[] = []
    const slow = () => calls.push('begin') && sleep(5_000).then(() => calls.push('end'))
    const saga = start({ logger: recordingLogger() }).dure.saga(
      'order',
      (steps) => steps.step('pay', slow, { timeoutMs: 2_000, attempts: 1 }),
      { key: () => 'acme', perKey: { concurrency: 1 } },
    )
    await saga.work()
    for (const id of ['a', 'b']) await saga.start(null, { id })
    await sleep(1_000)
    await saga.get('a').cancel()
    await sleep(20_000)
    expect(calls).toEqual(['begin', 'end', 'begin', 'end'])
  }))

test('no compensation runs before a child that lost a race has stopped', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start({ logger: recordingLogger() })
    const calls: string[] = []
    const child = dure.saga('child', (steps) =>
      steps.step('slow', () => sleep(10_000).then(() => calls.push('end'))),
    )
    const saga = dure.saga(
      'order',
      async (steps) => {
        await steps.race('race', {
          child: () => steps.call('call', child, null),
          late: () => steps.sleep('late', 1_000),
        })
        await steps.step('note', () => 1, { undo: () => calls.push('undo') })
        throw new Error('too late')
      },
      undoAlways,
    )
    await Promise.all([child.work(), saga.work()])
    await expect((await saga.start(null, { id: 'a' })).result()).rejects.toThrow('too late')
    expect(calls).toEqual(['end', 'undo'])
  }))

test.for([1, 3])(
  'a step that keeps losing its claim starts %d times, as its attempts allow, and fails',
  (attempts) =>
    inVirtualTime(async ({ start, sleep }) => {
      let runs = 0
      const run = await start()
        .dure.saga('order', () => {})
        .start(null, { id: 'a' })
      for (let i = 0; i < 8; i++) {
        const { dure, kill } = start({ logger: recordingLogger() })
        const crash = () => {
          runs++
          kill()
        }
        await dure.saga('order', (steps) => steps.step('crash', crash, { attempts })).work()
        await sleep(30_000)
      }
      await expect(run.result({ waitMs: 0 })).rejects.toThrow('lost the claim')
      expect(runs).toBe(attempts)
    }),
)
