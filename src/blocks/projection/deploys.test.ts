import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { ReferenceEventLog } from '../../ports/event-log/testing/reference-event-log.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import type { Upcasts } from '../event-store/event-versions.ts'

interface Paid {
  readonly type: string
}

/** Starts a process that counts the events of an event store. */
async function release({ start }: Processes, upcast: Upcasts, check = (_: Paid): void => {}) {
  const logged: string[] = []
  const log = ({ event }: { event?: string }) => void logged.push(event!)
  const { dure } = start({ logger: { warn: log, error: log } })
  const orders = dure.eventStore('orders', { initial: 0, evolve: (count, _: Paid) => count + 1, upcast })
  const revenue = dure.projection<Paid, number>('revenue', {
    from: orders,
    version: 1,
    async handle({ data }, view) {
      check(data)
      view.put('count', ((await view.get('count')).value ?? 0) + 1)
    },
  })
  await revenue.run()
  const count = async (waitMs: number) => {
    await revenue.upTo('end', { waitMs })
    return (await revenue.get('count')).value
  }
  return { dure, logged, count, pay: (type = 'paid') => orders.decide('o-1', () => [{ type }]) }
}

const same = (event: object): object => event
const workerOf = async (dure: Dure) =>
  (await dure.health()).workers.find(({ kind }) => kind === 'projection')!

test('during a rebuild, new code cannot read, and health shows it in the leader and on standby', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const deploy = async (version: number) => {
      const warnings: string[] = []
      const log = (_: object, message: string) => void warnings.push(message)
      const { dure } = start({ logger: { warn: log, error: log } })
      const from = dure.topic<number>('carts')
      const totals = dure.projection<number, number>('totals', {
        from,
        version,
        handle: (_, view) => sleep(500).then(() => view.put('version', version)),
      })
      await totals.run()
      return { dure, from, totals, warnings, read: async () => (await totals.get('version')).value }
    }
    const old = await deploy(1)
    for (let i = 0; i < 5; i++) await old.from.publish(i)
    await old.totals.upTo('end')
    const [leader, standby] = [await deploy(2), await deploy(2)]
    expect([await old.read(), old.warnings]).toEqual([1, []])
    await expect(leader.read()).rejects.toThrow("await upTo('end')")
    for (const { dure } of [leader, standby])
      expect(await workerOf(dure)).toMatchObject({
        state: 'running',
        warning: 'version 2 is being built, and readers see version 1',
      })

    await standby.totals.upTo('end')
    expect([await standby.read(), standby.warnings]).toEqual([2, []])
    for (const { dure } of [old, leader, standby]) expect((await workerOf(dure)).warning).toBeUndefined()
    await sleep(1_000)
    expect(await old.read()).toBe(2)
    expect(old.warnings).toEqual([expect.stringContaining('after a rollback raise its version to 3')])
  }))

test('a leader that cannot read an event hands the projection to a process that can', () =>
  inVirtualTime(async (processes) => {
    const old = await release(processes, {})
    await old.pay()
    await old.count(1_000)
    const next = await release(processes, { 'paid@1': same })
    for (let i = 0; i < 20; i++) await next.pay()
    expect(await next.count(2_000)).toBe(21)
    expect([old.logged, next.logged]).toEqual([['retrying'], []])
    expect((await workerOf(old.dure)).state).toBe('running')
  }))

test('two processes apply a backlog of which each can read only a part', () =>
  inVirtualTime(async (processes) => {
    const left = await release(processes, { 'paid@1': same })
    const right = await release(processes, { 'sent@1': same })
    const writer = processes.start().dure.eventStore('orders', {
      initial: 0,
      evolve: (count, _: Paid) => count + 1,
      upcast: { 'paid@1': same, 'sent@1': same },
    })
    await writer.decide('o-1', () => ['paid', 'sent', 'paid', 'sent'].map((type) => ({ type })))
    expect([await left.count(10_000), await right.count(0)]).toEqual([4, 4])
  }))

test('processes that all fail take turns and report once, until one with a repair joins', () =>
  inVirtualTime(async (processes) => {
    let attempts = 0
    const fail = (): never => {
      throw new Error(`bug ${++attempts}`)
    }
    const faulty = [await release(processes, {}, fail), await release(processes, {}, fail)]
    await faulty[0]!.pay()
    await processes.sleep(600_000)
    expect(attempts).toBeLessThan(50)
    for (const { logged } of faulty) expect(logged).toEqual(['retrying', 'stuck'])
    expect(await (await release(processes, {})).count(90_000)).toBe(1)
  }))

test('if an external log has deleted unread events, the error names a repair that works', () =>
  inVirtualTime(async ({ start, retry }) => {
    const events = Object.assign(new ReferenceEventLog(), { [Symbol.asyncDispose]: async () => {} })
    const { dure } = start({ events, logger: { warn() {}, error() {} } })
    const from = dure.topic<number>('orders')
    const projection = (version: number, allowTrimmed = false) =>
      dure.projection<number, number>('last', {
        from,
        version,
        allowTrimmed,
        handle: ({ data }, view) => view.put('last', data),
      })
    await from.publish(1)
    {
      await using _running = await projection(1).run()
      await projection(1).upTo('end')
    }
    for (const number of [2, 3]) await from.publish(number)
    await events.trim('orders', [2])
    await projection(1).run()
    await retry(async () => expect(await dure.metrics()).toMatch(/^dure_projection_stuck.* 1$/m))
    expect((await workerOf(dure)).error).toContain('raise the version to 2 and set allowTrimmed: true')
    const repaired = projection(2, true)
    await repaired.run()
    await repaired.upTo('end', { waitMs: 5_000 })
    expect((await repaired.get('last')).value).toBe(3)
    expect(await dure.metrics()).not.toMatch(/^dure_projection_stuck.* 1$/m)
  }))
