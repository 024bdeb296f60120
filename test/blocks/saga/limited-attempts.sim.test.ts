import { expect, test, vi } from 'vitest'
import type { Step, StepOptions } from '../../../src/entries/index.ts'
import { crashTest, type TestDure } from '../../../src/entries/testing.ts'
import { fail, HOUR, MINUTE, start } from '../../support/virtual-dure.ts'
import { stateOf } from './releases.ts'

const transfer = (dure: TestDure, wire: (step: Step) => unknown, options: StepOptions) =>
  dure.saga('transfer', (steps) => steps.step('wire', wire, options))

test.for([
  { attempts: 1, outcome: 'returns' },
  { attempts: 3, outcome: 'throws' },
  { attempts: 1, outcome: 'throws after a confirmation that it does not commit' },
])(
  'a step with $attempts attempts that $outcome starts no more often, wherever its worker crashes',
  async ({ attempts, outcome }) => {
    const define = (dure: TestDure, calls: number[]) =>
      transfer(
        dure,
        async (step) => {
          calls.push(step.attempt)
          if (outcome === 'throws') fail()
          if (outcome !== 'returns') await dure.transact(async (tx) => fail(String(tx.confirm(step))))
        },
        { attempts },
      )
    await crashTest({
      setup: (): number[] => [],
      app: (dure, calls) => define(dure, calls).work(),
      run: async (dure, calls) => {
        const run = await define(dure, calls).start(undefined, { id: 'a' })
        await dure.advance(HOUR)
        return stateOf(run)
      },
      check: (_dure, calls, state) => {
        expect(calls.length).toBeLessThanOrEqual(attempts)
        expect(['done', 'stuck']).toContain(state)
      },
    })
  },
)

test.for([
  { timeoutMs: undefined, state: 'done' },
  { timeoutMs: 1_000, state: 'stuck' },
])(
  'after a close with the timeout $timeoutMs, a step with one attempt has started once, and its run is $state',
  async ({ timeoutMs, state }) => {
    const { dure } = await start()
    const wire = vi.fn(() => dure.sleep(10_000))
    const saga = transfer(dure, wire, { attempts: 1 })
    const worker = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await dure.advance(1_000)
    await Promise.all([worker.close({ timeoutMs }), dure.advance(MINUTE)])
    await saga.work()
    await dure.advance(HOUR)
    expect([await stateOf(run), wire.mock.calls.length]).toEqual([state, 1])
    if (state === 'done') return
    expect((await run.state())?.error).toContain('may have had its effect')
    await run.retry()
    await dure.advance(MINUTE)
    expect([await stateOf(run), wire.mock.calls.length]).toEqual(['done', 2])
  },
)

test('a step whose attempt a cancellation has aborted is shown as stopped', async () => {
  const { dure } = await start()
  const saga = transfer(dure, ({ signal }) => dure.sleep(MINUTE).then(() => signal.throwIfAborted()), {
    attempts: 1,
  })
  await saga.work()
  const run = await saga.start(undefined, { id: 'a' })
  await dure.advance(1_000)
  await run.cancel()
  await dure.advance(HOUR)
  expect(await run.state()).toMatchObject({ state: 'undone', steps: [{ state: 'stopped' }] })
})
