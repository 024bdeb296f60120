import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { ListSagasOptions } from './inspect.ts'
import type { StepOptions } from './steps.ts'
import { undoAlways } from './testing/undo-always.ts'

const YEAR_MS = 365 * 86_400_000
const hang = (): Promise<never> => new Promise(() => {})

test('a sleep and a deadline may exceed a year', () =>
  inVirtualTime(async ({ start, eventually, advanceClock }) => {
    const saga = start().dure.saga('renewal', async (steps) => {
      await Promise.all([
        steps.sleep('term', 3 * YEAR_MS),
        steps.receive('note', { waitMs: 2 * YEAR_MS }).catch(() => 0),
      ])
      return 'renewed'
    })
    const worker = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await eventually(async () => (await run.state())?.state, 'waiting')
    await worker.close()
    advanceClock(3 * YEAR_MS)
    await using _next = await saga.work()
    expect(await run.result()).toBe('renewed')
  }))

test.each<[string, StepOptions, number[], number[]]>([
  ['a fixed backoffMs', { backoffMs: 7_000 }, [7, 14], [1, 2, 3]],
  ['a backoffMs function', { backoffMs: (attempt) => attempt * 100_000 }, [100, 300], [1, 2, 3]],
  ['retryInMs', { backoffMs: 1, onError: () => ({ retryInMs: 90_000 }) }, [90, 180], [1, 2, 3]],
  ['snoozeMs', { attempts: 1, onError: () => ({ snoozeMs: 5_000 }) }, [5, 10], [1, 1, 1]],
])('%s sets the time of a retry', (_, options, seconds, attempts) =>
  inVirtualTime(async ({ start, runtime: { clock } }) => {
    const calls: { atMs: number; attempt: number }[] = []
    const saga = start().dure.saga('call', (steps) =>
      steps.step(
        'call',
        ({ attempt }) => {
          if (calls.push({ atMs: clock.wallMs(), attempt }) < 3) throw new Error('429')
        },
        options,
      ),
    )
    await using _worker = await saga.work()
    await (await saga.start(undefined, { id: 'a' })).result({ waitMs: 600_000 })
    expect(calls.slice(1).map(({ atMs }) => Math.round((atMs - calls[0]!.atMs) / 1_000))).toEqual(seconds)
    expect(calls.map(({ attempt }) => attempt)).toEqual(attempts)
  }),
)

test('an invalid backoffMs fails the saga before the step runs', () =>
  inVirtualTime(async ({ start }) => {
    const saga = start().dure.saga('call', (steps) => steps.step('call', hang, { backoffMs: -1 }), undoAlways)
    await using _worker = await saga.work()
    await expect((await saga.start(undefined, { id: 'a' })).result()).rejects.toThrow('backoffMs is -1')
  }))

test('list filters by state and key, and pages by id', () =>
  inVirtualTime(async ({ start }) => {
    const saga = start().dure.saga('order', (_, n: number) => n, { key: (n) => `t${n % 300}` })
    for (let n = 1_000; n < 1_700; n++) await saga.start(n, { id: `${n}` })
    const ids = async (options?: ListSagasOptions) => {
      const found: string[] = []
      for await (const { id } of saga.list(options)) found.push(id)
      return found
    }
    expect(await ids()).toHaveLength(700)
    expect(await ids({ key: 't101' })).toEqual(['1001', '1301', '1601'])
    expect(await ids({ key: 't101', state: 'running', after: '1001', limit: 1 })).toEqual(['1301'])
    expect(await ids({ state: 'done' })).toEqual([])
    for (const bad of [{ state: 'failed' }, { limit: 0 }, { after: 1 }, { key: '' }])
      await expect(ids(bad as never)).rejects.toMatchObject({ code: 'invalid' })
  }))

test.each(['step', 'undo'])(
  'close releases a hanging %s after its timeout, without using an attempt',
  (where) =>
    inVirtualTime(async ({ start, eventually, runtime: { clock } }) => {
      const logger = recordingLogger()
      const signals: AbortSignal[] = []
      const attempts = new Set<number>()
      // A saga becomes stuck after too many worker crashes. Use more shutdowns than that limit, to check that a
      // graceful shutdown does not count as a crash.
      const RELEASES = 25
      const handler = ({ signal, attempt }: { signal: AbortSignal; attempt: number }) => {
        attempts.add(attempt)
        return signals.push(signal) <= RELEASES ? hang() : 'ok'
      }
      const define = (dure: Dure) =>
        dure.saga(
          'deploy',
          async (steps) => {
            if (where === 'step') return steps.step('work', handler)
            await steps.step('work', () => 1, { undo: handler })
            throw new Error('failed')
          },
          { ...undoAlways, key: () => 'tenant', perKey: { concurrency: 1 } },
        )
      const saga = define(start({ logger }).dure)
      const run = await saga.start(undefined, { id: 'a' })
      const startMs = clock.monotonicMs()
      for (let i = 1; i <= RELEASES; i++) {
        const worker = await saga.work()
        await eventually(async () => signals.length, i)
        await worker.close({ timeoutMs: 100 })
        expect(signals.at(-1)!.reason).toMatchObject({ code: 'closed' })
      }
      await using _worker = await saga.work()
      expect(await run.result().catch(({ code }) => code)).toBe(where === 'step' ? 'ok' : 'undone')
      expect(clock.monotonicMs() - startMs).toBeLessThan(RELEASES * 300)
      expect([...attempts]).toEqual([1])
      expect(logger.events()).not.toContain('claim-lost')
    }),
)

test('a release invalidates the journal that another worker has cached', () =>
  inVirtualTime(async ({ start, eventually, sleep }) => {
    const calls: string[] = []
    const define = (dure: Dure, name: string) =>
      dure.saga('cached', async (steps, isBlocker: boolean) => {
        if (isBlocker) return steps.step('block', () => sleep(64_000))
        for (let i = 0; i < 10; i++) await steps.step(`s${i}`, () => i)
        await steps.sleep('pause', 62_000)
        await steps.step('once', () => void calls.push(name))
        return steps.step('last', () => (name === 'second' ? hang() : name))
      })
    const first = define(start().dure, 'first')
    await using _first = await first.work({ concurrency: 1 })
    const run = await first.start(false, { id: 'a' })
    await eventually(async () => (await run.state())?.state, 'waiting')
    await first.start(true, { id: 'blocker' })
    const { dure } = start()
    await define(dure, 'second').work()
    await sleep(61_000)
    await eventually(async () => calls, ['second'])
    await dure.close({ timeoutMs: 100 })
    expect(await run.result()).toBe('first')
    expect(calls).toEqual(['second'])
  }))
