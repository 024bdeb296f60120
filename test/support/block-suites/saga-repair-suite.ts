import { expect, test } from 'vitest'
import type { Dure, SagaRun, Step } from '../../../src/entries/index.ts'
import { eventually, waitMs } from '../waiting.ts'

const holding = { onError: () => 'stuck' as const }
const untilHeld = (run: SagaRun) => eventually(() => run.state()).toMatchObject({ state: 'stuck' })
const bug = (): never => {
  throw new TypeError('a bug')
}

/** Repairing runs, and their part in transactions, as every engine must show it. */
export function sagaRepairSuite(clients: () => readonly [Dure, Dure]): void {
  test('a stuck run continues at its failed step, goes back with new keys, and restarts after its compensation', async () => {
    const [dure, other] = clients()
    const calls: string[] = []
    let isFixed = false
    const options = { attempts: 1, undo: ({ key }: Step) => calls.push(`undo ${key}`) }
    const saga = dure.saga(
      'fix',
      async (steps) => {
        for (const name of ['a', 'b', 'c'])
          await steps.step(name, ({ key }) => calls.push(key) && (name !== 'c' || isFixed || bug()), options)
      },
      holding,
    )
    await using _sagas = await saga.work()
    const run = await saga.start(null, { id: 'x' })
    const operator = other.saga('fix', () => {})
    await untilHeld(run)
    expect(await operator.retryMany({ state: 'stuck' })).toBe(1)
    await untilHeld(run)
    expect(calls.splice(0)).toEqual(['fix/x/a', 'fix/x/b', 'fix/x/c', 'fix/x/c'])

    isFixed = true
    const retries = await Promise.all([run, operator.get('x')].map((each) => each.retry({ from: 'b' })))
    expect(retries.sort()).toEqual([false, true])
    await run.result({ waitMs })
    expect(calls.splice(0)).toEqual(['undo fix/x/c', 'undo fix/x/b', 'fix~1/x/b', 'fix~1/x/c'])

    await run.cancel()
    await expect(run.result({ waitMs })).rejects.toMatchObject({ code: 'undone' })
    expect(calls.splice(0)).toEqual(['undo fix~1/x/c', 'undo fix~1/x/b', 'undo fix/x/a'])
    expect(await operator.get('x').restart()).toBe(true)
    await run.result({ waitMs })
    expect(calls).toEqual(['fix#1/x/a', 'fix#1/x/b', 'fix#1/x/c'])
  })

  test('a retry repeats only the jobs that have not succeeded, under their ids', async () => {
    const [dure, other] = clients()
    const queue = dure.queue<number, number>('embeddings', { keepMs: 0 })
    const inputs = Array.from({ length: 40 }, (_, i) => i)
    const saga = dure.saga('embed', (steps) => steps.jobs('embed', queue, inputs), holding)
    const ids: string[][] = inputs.map(() => [])
    await using _sagas = await saga.work()
    await using _jobs = await other
      .queue<number, number>('embeddings', { keepMs: 0 })
      .work(({ id, data }) => (ids[data]!.push(id) < 3 && data === 3 ? bug() : data), { attempts: 1 })
    const run = await saga.start(null, { id: 'x' })
    for (const _ of [1, 2]) {
      await untilHeld(run)
      await run.retry()
    }
    expect(await run.result({ waitMs })).toEqual(inputs)
    expect(ids.slice(0, 4).map(({ length }) => length)).toEqual([1, 1, 1, 3])
    expect(new Set(ids.flat()).size).toBe(inputs.length)
    expect(await queue.count()).toMatchObject({ failed: 0 })
  })

  test('a confirmed step or compensation does not run again, and cannot be confirmed twice', async () => {
    const [dure] = clients()
    const codes: unknown[] = []
    const confirm = (step: Step) => dure.transact((tx) => tx.confirm(step, { result: 7 }))
    const handler = async (step: Step): Promise<number> => {
      await confirm(step)
      codes.push(await confirm(step).catch(({ code }) => code))
      return bug()
    }
    const saga = dure.saga('confirming', (steps) => steps.step('a', handler, { undo: handler }))
    await using _sagas = await saga.work()
    const run = await saga.start(null, { id: 'x' })
    expect(await run.result({ waitMs })).toBe(7)
    await run.cancel()
    await expect(run.result({ waitMs })).rejects.toMatchObject({ code: 'undone' })
    expect(codes).toEqual(['lease-lost', 'lease-lost'])
  })

  test('messages and a cancellation commit with their transaction, in order', async () => {
    const [dure, other] = clients()
    const saga = dure.saga('joined', async (steps) => {
      const messages: unknown[] = []
      for (const name of ['a', 'b', 'c']) messages.push(await steps.receive(name, { sentAs: 'n' }))
      return messages
    })
    const sender = other.saga('joined', () => {})
    const run = sender.get('x')
    await other.transact(async (tx) => {
      tx.start(sender, null, { id: 'x' })
      for (const n of [1, 1, 2]) await run.send('n', n, { tx, idempotencyKey: `${n}` })
    })
    await expect(other.transact((tx) => run.cancel('no', { tx }).then(bug))).rejects.toThrow('a bug')
    await run.send('n', 3)
    await using _sagas = await saga.work()
    expect(await run.result({ waitMs })).toEqual([1, 2, 3])
    await other.transact((tx) => run.cancel('refunded', { tx }))
    await eventually(() => run.state()).toMatchObject({ state: 'undone', error: 'refunded' })
  })
}
