import { expect, test } from 'vitest'
import { text } from '../../foundation/bytes.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Step, Steps } from './steps.ts'
import { undoAlways } from './testing/undo-always.ts'

const HOUR_MS = 3_600_000
const stopped = { code: 'stopped', message: expect.stringContaining('without compensation: account deleted') }
const untilAborted = ({ signal }: Pick<Step, 'signal'>): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)))

class Declined extends Error {}

interface Options {
  readonly undo?: ((step: Step) => unknown) | undefined
  readonly perKey?: { readonly concurrency: number }
}

/** A saga that charges twice, and then does `rest`. */
function billing({ start }: Processes, rest: (steps: Steps) => unknown, { undo, perKey }: Options = {}) {
  const process = start({ logger: recordingLogger() })
  const refunds: string[] = []
  const saga = process.dure.saga(
    'billing',
    async (steps) => {
      await steps.step('first', () => 1, { undo: () => void refunds.push('first') })
      await steps.step('second', () => 2, { undo: undo ?? (() => void refunds.push('second')) })
      await rest(steps)
    },
    { undoOn: [Declined], keepMs: HOUR_MS, perKey },
  )
  return { ...process, saga, refunds }
}

const decline = () => Promise.reject(new Declined())
const outage = () => Promise.reject(new Error('down'))

test.each<[string, string, (steps: Steps) => unknown, ((step: Step) => unknown)?]>([
  ['runs a step', 'running', (steps) => steps.step('x', untilAborted)],
  ['waits in memory', 'waiting', (steps) => steps.sleep('x', 30_000)],
  ['is suspended', 'waiting', (steps) => steps.receive('x')],
  ['is stuck', 'stuck', (steps) => steps.step('x', outage, { attempts: 1 })],
  ['runs a compensation', 'undoing', decline, untilAborted],
  ['retries a compensation', 'waiting', decline, outage],
])('a run that %s is stopped, and nothing is compensated', (_, state, rest, undo) =>
  inVirtualTime(async (processes) => {
    const { saga, refunds, store } = billing(processes, rest, { undo })
    await using _worker = await saga.work()
    const run = await saga.start(undefined, { id: 'a', key: 'acme' })
    await processes.sleep(100)
    expect((await run.state())?.state).toBe(state)
    expect(await run.stop('account deleted')).toBe(true)
    const message = expect.stringContaining('during its compensation: account deleted')
    await expect(run.result({ waitMs: 100 })).rejects.toMatchObject(undo ? { ...stopped, message } : stopped)
    expect([await run.stop(), await run.cancel(), await run.retry(), await run.restart()]).not.toContain(true)
    expect(await saga.retryMany({ state: 'undone' })).toBe(0)
    await processes.sleep(HOUR_MS - 60_000)
    const { steps, ...summary } = (await run.state())!
    const note = undo ? ' (its compensation had begun, so steps may have been compensated)' : ''
    expect(summary).toMatchObject({ state: 'stopped', error: `account deleted${note}` })
    expect(summary).not.toHaveProperty('isCancelled')
    expect(steps.map((step) => step.state).join()).toMatch(/^done,done(,stopped|,failed)?$/)
    expect(await Array.fromAsync(saga.list({ state: 'stopped', key: 'acme' }))).toEqual([summary])
    expect(await Array.fromAsync(saga.list({ state: 'undone' }))).toEqual([])
    await processes.sleep(120_000)
    expect([await run.state(), refunds]).toEqual([undefined, []])
    const rows = await Array.fromAsync(store.range({ from: new Uint8Array() }))
    expect(rows.filter(({ value }) => text(value).includes('account deleted'))).toEqual([])
  }),
)

test('a run keeps the slot of its key until its aborted handler has returned', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const events: string[] = []
    const saga = start().dure.saga(
      'export',
      (steps, id: string) =>
        steps.step('write', async ({ signal }) => {
          events.push(`${id} begins`)
          await sleep(5_000)
          events.push(`${id} returns${signal.aborted ? `: ${signal.reason.code}` : ''}`)
        }),
      { perKey: { concurrency: 1 } },
    )
    await using _worker = await saga.work()
    const first = await saga.start('a', { id: 'a', key: 'acme' })
    const second = await saga.start('b', { id: 'b', key: 'acme' })
    await sleep(100)
    await first.stop('account deleted')
    expect(await first.cancel()).toBe(false)
    expect((await saga.purge({ key: 'acme' })).runs).toBe(0)
    await second.result()
    await expect(first.result()).rejects.toMatchObject(stopped)
    expect(events).toEqual(['a begins', 'a returns: stopped', 'b begins', 'b returns'])
  }))

test('a queued run and the run of a dead worker are stopped and purged without any worker', () =>
  inVirtualTime(async (processes) => {
    const perKey = { concurrency: 1 }
    const crashing = billing(processes, (steps) => steps.step('x', () => new Promise(() => {})), { perKey })
    await crashing.saga.work()
    const { saga, store } = billing(processes, () => {}, { perKey })
    const runs = [
      await saga.start(null, { id: 'claimed', key: 'k' }),
      await saga.start(null, { id: 'queued', key: 'k' }),
    ]
    await processes.sleep(100)
    crashing.kill()
    await processes.sleep(60_000)
    for (const run of runs) {
      await run.stop('account deleted')
      await expect(run.result({ waitMs: 0 })).rejects.toMatchObject(stopped)
    }
    expect(await saga.purge({ key: 'k' })).toEqual({ runs: 2, jobs: 0, kept: [] })
    const keys = (await Array.fromAsync(store.range({ from: new Uint8Array() }))).map(({ key }) => text(key))
    expect(keys.filter((key) => key.includes('interrupt'))).toEqual([])
    await using _worker = await saga.work()
    await (await saga.start(null, { id: 'next', key: 'k' })).result({ waitMs: 1_000 })
  }))

test('a stop takes effect if and only if its transaction commits, before any further step', () =>
  inVirtualTime(async (processes) => {
    const { dure, saga } = billing(processes, () => {})
    const [kept, run] = [await saga.start(null, { id: 'kept' }), await saga.start(null, { id: 'a' })]
    await expect(dure.transact((tx) => kept.stop('no', { tx }).then(outage))).rejects.toThrow('down')
    await dure.transact((tx) => run.stop('account deleted', { tx }))
    await using _worker = await saga.work()
    await expect(run.result()).rejects.toMatchObject(stopped)
    expect((await run.state())?.steps).toEqual([])
    await kept.result()
    expect(await kept.stop()).toBe(false)
    await dure.transact((tx) => kept.stop('too late', { tx }))
    await processes.sleep(100)
    expect(await kept.cancel()).toBe(true)
    await expect(kept.result()).rejects.toMatchObject({ code: 'undone' })
  }))

test.each([false, true])('children are stopped and jobs are cancelled (in a transaction: %s)', (isInTx) =>
  inVirtualTime(async (processes) => {
    const started: number[] = []
    const { dure, saga: child, refunds } = billing(processes, (steps) => steps.jobs('mail', mails, [1, 2, 3]))
    const mails = dure.queue<number>('mails')
    const parent = dure.saga('account', (steps) => steps.call('bill', child, undefined))
    await using _mails = await mails.work(
      (job) => {
        started.push(job.data)
        return untilAborted(job)
      },
      { concurrency: 1 },
    )
    await using _children = await child.work()
    await using _parents = await parent.work()
    const run = await parent.start(undefined, { id: 'a', key: 'acme' })
    await processes.sleep(1_000)
    await (isInTx ? dure.transact((tx) => run.stop('account deleted', { tx })) : run.stop('account deleted'))
    await processes.sleep(1_000)
    expect(await child.get('a/bill').state()).toMatchObject({ state: 'stopped' })
    expect([started, refunds]).toEqual([[1], []])
    expect(await parent.purge({ key: 'acme' })).toMatchObject({ runs: 2, kept: [] })
  }),
)

test('a child that is stopped fails the step of its parent, which a bulk restart passes over', () =>
  inVirtualTime(async (processes) => {
    const { dure, saga: child, refunds } = billing(processes, (steps) => steps.receive('never'))
    const parent = dure.saga('account', (steps) => steps.call('bill', child, undefined), undoAlways)
    await using _children = await child.work()
    await using _parents = await parent.work()
    const run = await parent.start(undefined, { id: 'a' })
    await processes.sleep(1_000)
    await child.get('a/bill').stop('account deleted')
    await expect(run.result({ waitMs: 1_000 })).rejects.toMatchObject({
      code: 'undone',
      cause: { code: 'step-failed', cause: stopped },
    })
    expect([await parent.retryMany({ state: 'undone' }), refunds]).toEqual([0, []])
  }))

test('a stuck run shows whether it retries by itself', () =>
  inVirtualTime(async (processes) => {
    const { saga } = billing(processes, (steps) =>
      steps.step('mail', outage, { attempts: 2, backoffMs: 0 }).catch(async (error) => {
        if (steps.id === 'caught') await steps.step('release', () => {})
        if (steps.id !== 'own') throw error
        await steps.step('fallback', () => {})
        throw new TypeError('a bug')
      }),
    )
    await using _worker = await saga.work()
    for (const id of ['caught', 'own', 'plain']) await saga.start(undefined, { id })
    await processes.sleep(1_000)
    const runs = await Array.fromAsync(saga.list({ state: 'stuck' }))
    expect(runs.map(({ retryAtMs, cleanupSteps }) => [retryAtMs, cleanupSteps])).toEqual([
      [undefined, ['release']],
      [expect.any(Number), undefined],
      [undefined, undefined],
    ])
  }))
