import { expect, test } from 'vitest'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import type { SagaOptions } from './saga.ts'
import type { Steps } from './steps.ts'

type Body = (steps: Steps, note: (name: string) => Promise<void>) => Promise<unknown>

/** An operator's saga, and workers in other processes whose steps record their tenant and name. */
function setUp({ start, sleep }: Processes, body: Body) {
  const ran: string[] = []
  const define = (options?: SagaOptions<string>) => {
    const { dure } = start()
    const run = (steps: Steps, tenant: string) =>
      body(steps, (name) =>
        steps.step(name, async () => {
          ran.push(`${tenant} ${name}`)
          await sleep(100)
        }),
      )
    return { dure, saga: dure.saga('billing', run, { key: (tenant) => tenant, ...options }) }
  }
  return { ran, define, saga: define().saga }
}

const twoSteps: Body = async (steps, note) => {
  await note('first')
  await steps.sleep('pause', 5_000)
  await note('second')
}

const TARGETS = [
  ['the saga', (saga) => saga],
  ['its key', (saga) => saga.key('acme')],
] as const satisfies [string, (saga: ReturnType<typeof setUp>['saga']) => unknown][]

test.each(TARGETS)('while %s is paused, no run starts, and none resumes from memory', (_, targetOf) =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, twoSteps)
    await define().saga.work()
    const early = await saga.start('acme', { id: 'early' })
    await processes.sleep(1_000)
    await targetOf(saga).pause()
    const late = await saga.start('acme', { id: 'late' })
    await processes.sleep(600_000)
    expect(ran).toEqual(['acme first'])
    expect((await saga.key('acme').state()).backlog).toBe(2)
    await targetOf(saga).resume()
    await processes.sleep(1_000)
    expect(ran.toSorted()).toEqual(['acme first', 'acme first', 'acme second'])
    await Promise.all([early.result(), late.result()])
  }),
)

test.each(TARGETS)('a pause of %s holds for a version that is deployed later', (_, targetOf) =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, twoSteps)
    await targetOf(saga).pause()
    const { saga: next, dure } = define({ version: 2 })
    await next.work()
    await next.start('acme', { id: 'a' })
    await dure.close({ whenIdle: true })
    await define({ version: 2 }).saga.work()
    await processes.sleep(60_000)
    expect(ran).toEqual([])
    await targetOf(saga).resume()
    await processes.sleep(1_000)
    expect(ran).toEqual(['acme first'])
  }),
)

test('the runs of other keys stay in memory, and continue', () =>
  inVirtualTime(async (processes) => {
    let calls = 0
    const { saga, define } = setUp(processes, (steps, note) => {
      calls++
      return twoSteps(steps, note)
    })
    await define().saga.work()
    const run = await saga.start('globex', { id: 'a' })
    await processes.sleep(1_000)
    await saga.key('acme').pause()
    await run.result()
    expect(calls).toBe(1)
  }))

test.each(TARGETS)('a stream of messages does not keep a run going while %s is paused', (_, targetOf) =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, async (steps, note) => {
      for (let at = 0; at < 100; at++) await note(`message ${await steps.receive(`tick ${at}`)}`)
    })
    await define().saga.work()
    const run = await saga.start('acme', { id: 'a' })
    for (let at = 0; at < 100; at++) {
      if (at === 20) await targetOf(saga).pause()
      await run.send(`tick ${at}`, at)
      await processes.sleep(50)
    }
    await processes.sleep(60_000)
    expect(ran.length).toBeLessThan(12)
    await targetOf(saga).resume()
    await run.result()
    expect(ran).toEqual(Array.from({ length: 100 }, (_, at) => `acme message ${at}`))
  }),
)

const CHANGES = [
  ['a pause', (saga) => saga.pause().then(() => saga.resume())],
  ['new limits', (saga) => saga.key('acme').setLimits({ concurrency: 1, perSecond: 100 })],
] as const satisfies [string, (saga: ReturnType<typeof setUp>['saga']) => unknown][]

test.each(CHANGES)('a message after %s lets no run overtake one that is executing', (_, change) =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, async (steps, note) => {
      for (const name of ['1', '2', '3']) await note(name)
      await steps.receive('go')
    })
    await define({ perKey: { concurrency: 1 } }).saga.work()
    const first = await saga.start('acme', { id: 'a' })
    await saga.start('acme', { id: 'b' })
    await processes.sleep(50)
    await change(saga)
    await first.send('go')
    await first.result()
    await processes.sleep(1_000)
    expect(ran.join()).toBe('acme 1,acme 2,acme 3,acme 1,acme 2,acme 3')
  }),
)

test.each(CHANGES)('a message after %s does not take a lock from a run', (_, change) =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, (steps, note) =>
      worker.dure.lock('account', async () => {
        await note('debit')
        await steps.receive('go', { waitMs: 20_000 })
        await note('credit')
      }),
    )
    const worker = define()
    await worker.saga.work()
    const run = await saga.start('acme', { id: 'a' })
    await processes.sleep(1_000)
    const other = define().dure.lock('account', () => void ran.push('other'))
    await change(saga)
    await run.send('go')
    await Promise.all([run.result(), other])
    expect(ran).toEqual(['acme debit', 'acme credit', 'other'])
  }),
)

test.each([
  [10_000, 'paid'],
  [30_000, 'expired'],
])(
  'a message that is sent after %i ms of a pause meets a deadline of 20 s as it would have',
  (sentAtMs, expected) =>
    inVirtualTime(async (processes) => {
      const { saga, define } = setUp(processes, async (steps) =>
        steps.receive('paid', { waitMs: 20_000 }).catch(() => 'expired'),
      )
      await define().saga.work()
      const run = await saga.start('acme', { id: 'a' })
      await processes.sleep(100)
      await saga.pause()
      await processes.sleep(sentAtMs)
      await run.send('paid', 'paid')
      await processes.sleep(60_000)
      await saga.resume()
      expect(await run.result()).toBe(expected)
    }),
)

test("a key's own rate counts each resumption, and a purge removes it", () =>
  inVirtualTime(async (processes) => {
    const { saga, define, ran } = setUp(processes, twoSteps)
    await define().saga.work()
    await saga.key('acme').setLimits({ perSecond: 0.1 })
    const run = await saga.start('acme', { id: 'a' })
    await processes.sleep(9_000)
    expect(ran).toEqual(['acme first'])
    await run.result()
    expect(await Array.fromAsync(saga.keys())).toEqual([
      { key: 'acme', limits: { perSecond: 0.1 }, isPaused: false },
    ])
    await saga.purge({ key: 'acme' })
    expect(await Array.fromAsync(saga.keys())).toEqual([])
  }))
