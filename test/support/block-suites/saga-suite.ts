import { expect, test } from 'vitest'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Dure } from '../../../src/entries/index.ts'
import { eventually, waitMs } from '../waiting.ts'
import { sagaRepairSuite } from './saga-repair-suite.ts'
import { sagaRunsSuite } from './saga-runs-suite.ts'

const upTo = (length: number): number[] => Array.from({ length }, (_, i) => i)
const hang = (): Promise<never> => new Promise(() => {})

/** The behaviour of fan-out, `continueAsNew`, listing and shutdown that every engine must show. */
export function sagaSuite(clients: () => readonly [Dure, Dure]): void {
  sagaRunsSuite(clients)
  sagaRepairSuite(clients)

  test('a saga fans out to the workers of another process, and continues as new with its messages', async () => {
    const [dure, other] = clients()
    const options = { keepMs: 0, key: (n: number) => (n % 50 === 0 ? 'round' : undefined) }
    const queue = dure.queue<number, number>('doubles', options)
    const saga = dure.saga('pages', async (steps, sums: number[]) => {
      if (sums.length === 2) return [...sums, await steps.receive<number>('extra')]
      const doubles = await steps.jobs('double', queue, upTo(150))
      return steps.continueAsNew([...sums, doubles.filter((double, n) => double === 2 * n).length])
    })
    await using _jobs = await other.queue<number, number>('doubles', options).work(
      async (job) => {
        if (job.data % 40 === 0) await other.transact((tx) => tx.confirm(job))
        return job.data * 2
      },
      { concurrency: 50 },
    )
    await using _sagas = await saga.work()
    const run = await saga.start([], { id: 'a', key: 'acme' })
    await run.send('extra', 7)
    expect(await run.result({ waitMs })).toEqual([150, 150, 7])
    expect(await Array.fromAsync(saga.list({ state: 'done', key: 'acme' }))).toMatchObject([
      { id: 'a', generation: 2 },
    ])
    expect(await Array.fromAsync(saga.list({ after: 'a' }))).toEqual([])
  })

  test('the metrics of another process count failed sagas, but not cancelled ones', async () => {
    const [dure, other] = clients()
    const saga = dure.saga(
      'measured',
      (steps, fails: boolean) => (fails ? Promise.reject(new Error('bug')) : steps.receive('never')),
      undoAlways,
    )
    await using _sagas = await saga.work()
    const [failed, cancelled] = [await saga.start(true, { id: 'a' }), await saga.start(false, { id: 'b' })]
    await cancelled.cancel('withdrawn')
    await expect(failed.result({ waitMs })).rejects.toThrow('bug')
    await expect(cancelled.result({ waitMs })).rejects.toThrow('withdrawn')
    const lines = async () =>
      (await other.metrics()).match(/^dure_(collector_success.* 0|saga_recent_failures.*"measured".*)$/gm)
    await expect.poll(lines, { timeout: waitMs }).toEqual(['dure_saga_recent_failures{saga="measured"} 1'])
  })

  test('a dead letter fails the step, and a cancelled saga cancels its jobs', async () => {
    const [dure, other] = clients()
    const queue = dure.queue<number>('parts')
    const saga = dure.saga(
      'assembly',
      (steps, parts: number[]) => steps.jobs('parts', queue, parts),
      undoAlways,
    )
    await using _sagas = await saga.work()
    await using _jobs = await other
      .queue<number>('parts')
      .work(({ data }) => (data < 0 ? Promise.reject(new Error('bent')) : hang()), {
        attempts: 1,
        concurrency: 2,
        graceMs: 100,
      })
    const failing = await saga.start([1, -1, 2, 3], { id: 'fails' })
    await expect(failing.result({ waitMs })).rejects.toThrow(/index 1, failed permanently: .*bent/)
    const run = await saga.start(upTo(5), { id: 'cancelled' })
    await eventually(() => queue.count()).toMatchObject({ running: 2, waiting: 3 })
    await run.cancel()
    await expect(run.result({ waitMs })).rejects.toMatchObject({ code: 'undone' })
    expect(await queue.count()).toMatchObject({ running: 0, waiting: 0, failed: 1 })
  })

  test('a closing saga worker hands a running step to another one, without using an attempt', async () => {
    const attempts: number[] = []
    const [first, second] = clients().map((dure) =>
      dure.saga('handover', (steps) =>
        steps.step('work', ({ attempt }) => (attempts.push(attempt) === 1 ? hang() : 'done')),
      ),
    )
    await using closing = await first!.work()
    const run = await first!.start(undefined, { id: 'a' })
    await eventually(() => attempts).toEqual([1])
    await using _next = await second!.work()
    await closing.close({ timeoutMs: 10 })
    expect([await run.result({ waitMs }), attempts]).toEqual(['done', [1, 1]])
  })
}
