import { expect, test } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Steps } from './steps.ts'
import { undoAlways } from './testing/undo-always.ts'

const bug = (): never => {
  throw new TypeError('cannot read properties of null')
}

/** Starts a saga under the old code, and replaces its worker after two seconds. */
async function deploy(
  { start, sleep }: Processes,
  body: (steps: Steps, isNew: boolean) => unknown,
  end = 'shutdown',
) {
  const old = start()
  const worker = await old.dure.saga('order', (steps) => body(steps, false), undoAlways).work()
  const saga = start().dure.saga('order', (steps) => body(steps, true), undoAlways)
  const run = await saga.start(undefined, { id: '1' })
  await sleep(2_000)
  if (end === 'crash') old.kill()
  else await worker.close({ timeoutMs: 10 })
  await saga.work()
  return { run, state: async () => (await run.state())!.state }
}

test('a run whose current wait a deploy has removed is stuck, and can fail once an operator accepts the change', () =>
  inVirtualTime(async (processes) => {
    const { run, state } = await deploy(processes, async (steps, isNew) => {
      if (!isNew) await steps.sleep('cool', 5_000)
      throw new Error(await steps.receive<string>('verdict'))
    })
    await processes.sleep(10_000)
    await run.send('verdict', 'refused')
    await processes.eventually(state, 'stuck')
    await run.retry({ acceptChanges: true })
    await processes.eventually(state, 'undone')
  }))

test.each(['shutdown', 'crash'])(
  'faulty code before a step that a %s interrupted compensates nothing',
  (end) =>
    inVirtualTime(async (processes) => {
      const { state } = await deploy(
        processes,
        async (steps, isNew) => {
          await steps.step('pay', () => 1, { undo: () => {} })
          if (isNew) bug()
          await steps.step('ship', () => processes.sleep(10_000))
        },
        end,
      )
      await processes.eventually(state, 'stuck')
    }),
)

test('a replay error in one branch compensates nothing when the wait of another returns', () =>
  inVirtualTime(async (processes) => {
    const { run, state } = await deploy(processes, async (steps, isNew) => {
      const [first] = await Promise.allSettled([
        steps.step('pay', () => 1).then(() => (isNew ? bug() : steps.sleep('cool', 60_000))),
        steps.step('ask', () => 1).then(() => steps.receive('approval')),
      ])
      if (first.status === 'rejected') throw first.reason
    })
    await run.send('approval', true)
    await processes.eventually(state, 'stuck')
  }))

test('a compensation does not overtake a handler that a shutdown left running', () =>
  inVirtualTime(async (processes) => {
    const events: string[] = []
    const { run, state } = await deploy(processes, (steps, isNew) =>
      steps.step('pay', () => (isNew ? 0 : processes.sleep(9_000).then(() => events.push('charge'))), {
        undo: () => events.push('refund'),
      }),
    )
    await run.cancel()
    await processes.eventually(state, 'undone')
    expect(events).toEqual(['charge', 'refund'])
  }))

test('the jobs that a step and its undo add to two queues have different ids', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    const ids = new Set<string>()
    const add =
      (name: string) =>
      async ({ key }: { key: string }) =>
        void ids.add((await dure.queue(name).add(1, { idempotencyKey: key })).id)
    const saga = dure.saga(
      'order',
      (steps) => steps.step('pay', add('charges'), { undo: add('refunds') }).then(bug),
      undoAlways,
    )
    await saga.work()
    await expect((await saga.start(undefined, { id: '1' })).result()).rejects.toMatchObject({
      code: 'undone',
    })
    expect(ids.size).toBe(2)
  }))

test('a step that crashes its process does not use up the last attempt of its neighbours', () =>
  inVirtualTime(async ({ start, sleep, runtime }) => {
    const startWorker = async (): Promise<void> => {
      const { store, kill } = start()
      const work = async (id: string) => {
        await sleep(id === 'bad' ? 1_000 : 2_000)
        if (id !== 'bad') return
        kill()
        await startWorker()
      }
      await new Dure(store, { ...runtime })
        .saga('order', (steps) => steps.step('work', () => work(steps.id), { attempts: 2 }), undoAlways)
        .work()
    }
    const saga = start().dure.saga('order', () => {}, undoAlways)
    const runs = await Promise.all(['a', 'bad', 'c'].map((id) => saga.start(undefined, { id })))
    await startWorker()
    const ends = await Promise.allSettled(runs.map((run) => run.result({ waitMs: 120_000 })))
    expect(ends).toMatchObject([
      { status: 'fulfilled' },
      { reason: { code: 'undone' } },
      { status: 'fulfilled' },
    ])
  }))

test('the child that was started is compensated, although new code calls another saga', () =>
  inVirtualTime(async ({ start, sleep, eventually }) => {
    const { dure } = start()
    const undone: string[] = []
    const [before, after] = ['card', 'bank'].map((name) => {
      const child = dure.saga(name, (steps) => steps.step('pay', () => 1, { undo: () => undone.push(name) }))
      return {
        child,
        parent: dure.saga('order', (steps) =>
          steps.call('pay', child, undefined).then(() => steps.receive('approval')),
        ),
      }
    })
    await before!.child.work()
    const worker = await before!.parent.work()
    const run = await before!.parent.start(undefined, { id: '1' })
    await sleep(2_000)
    await worker.close()
    await after!.parent.work()
    await run.cancel()
    await eventually(async () => undone, ['card'])
  }))

test('an undo that repeats the start of its step gets a second saga, and a warning', () =>
  inVirtualTime(async ({ start }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const duplicates: boolean[] = []
    const payment = dure.saga('payment', (_, amount: number) => amount)
    const begin = async ({ key }: { key: string }) =>
      duplicates.push((await payment.start(5, { id: key })).isDuplicate)
    const saga = dure.saga(
      'order',
      (steps) => steps.step('pay', begin, { undo: begin }).then(bug),
      undoAlways,
    )
    await saga.work()
    await expect((await saga.start(undefined, { id: '1' })).result()).rejects.toMatchObject({
      code: 'undone',
    })
    expect(duplicates).toEqual([false, false])
    expect(logger.events()).toContain('undo-repeats-start')
  }))

test('under a reused id, a later step finds the job of its own run', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const queue = dure.queue<number, number>('quotes')
    await queue.work(({ data }) => data)
    const saga = dure.saga(
      'order',
      async (steps, amount: number) => {
        const id = await steps.step('ask', ({ key }) =>
          queue.add(amount, { idempotencyKey: key }).then(() => key),
        )
        return steps.step('read', () => queue.result(id))
      },
      { keepMs: 1_000 },
    )
    await saga.work()
    for (const amount of [1, 2]) {
      expect(await (await saga.start(amount, { id: '1' })).result()).toBe(amount)
      await sleep(40_000)
    }
  }))
