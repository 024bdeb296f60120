import { expect, test, vi } from 'vitest'
import type { Dure } from '../../../app/dure.ts'
import { DureError } from '../../../foundation/errors.ts'
import { inVirtualTime } from '../../core/testing/in-virtual-time.ts'

const noAnswer = () => new DureError('timeout', 'no answer', { outcome: 'unknown' })

const tripOf = (dure: Dure, calls: string[] = []) =>
  dure.saga('trip', async (steps, guest: string) => {
    for (const name of ['room', 'seat', 'pay']) await steps.step(name, () => calls.push(name))
    return guest
  })

/**
 * Intercepts the next commit that writes a key containing `part`. `then` runs after the commit is applied and before
 * its caller gets the response.
 */
function afterCommit({ store }: Dure, part: string, then: () => Promise<unknown>): void {
  const commit = store.commit.bind(store)
  store.commit = async (transaction, options) => {
    if (!transaction.operations.some(({ key }) => Buffer.from(key).includes(`\0${part}\0`))) {
      return commit(transaction, options)
    }
    store.commit = commit
    const result = await commit(transaction, options)
    await then()
    return result
  }
}

test('a saga of three steps costs five commits and no read where its process has a free worker', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const trip = tripOf(dure)
    await using _working = await trip.work()
    await sleep(100)
    const spies = (['commit', 'get', 'range', 'watch'] as const).map((call) => vi.spyOn(dure.store, call))
    expect(await (await trip.start('alice', { id: 'a' })).result()).toBe('alice')
    expect(spies.map(({ mock }) => mock.calls.length)).toEqual([5, 0, 0, 0])
  }))

test('an id that is started several times at once runs once, with the first input', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const calls: string[] = []
    const [here, there] = [tripOf(start().dure, calls), tripOf(start().dure, calls)]
    await using _here = await here.work()
    await using _there = await there.work()
    await sleep(100)
    const runs = await Promise.all([here, here, there].map((trip, i) => trip.start(`${i}`, { id: 'a' })))
    expect(runs.filter(({ isDuplicate }) => !isDuplicate)).toHaveLength(1)
    for (const run of runs) expect(await run.result()).toBe(`${runs.findIndex((each) => !each.isDuplicate)}`)
    expect(calls).toEqual(['room', 'seat', 'pay'])
  }))

test('a saga runs exactly once when the response to its start is lost', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const calls: string[] = []
    const { dure } = start()
    const trip = tripOf(dure, calls)
    await using _working = await trip.work()
    await sleep(100)
    afterCommit(dure, 'run', () => Promise.reject(noAnswer()))
    await expect(trip.start('alice', { id: 'a' })).rejects.toMatchObject({ outcome: 'unknown' })
    expect(await (await trip.start('bob', { id: 'a' })).result({ waitMs: 1_000 })).toBe('alice')
    expect(calls).toEqual(['room', 'seat', 'pay'])
  }))

test('a saga that is cancelled before its start returns begins no step', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const calls: string[] = []
    const { dure } = start()
    const trip = tripOf(dure, calls)
    await using _working = await trip.work()
    await sleep(100)
    afterCommit(dure, 'run', () => Promise.all([trip.get('a').cancel('no time'), sleep(100)]))
    await expect((await trip.start('alice', { id: 'a' })).result()).rejects.toThrow('no time')
    expect(calls).toEqual([])
  }))

test('a completed saga that is cancelled never returns its earlier result', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const trip = tripOf(dure)
    await using _working = await trip.work()
    await sleep(100)
    afterCommit(dure, 'end', () => sleep(200))
    const run = await trip.start('alice', { id: 'a' })
    await sleep(100)
    await run.cancel('no time')
    await expect(run.result()).rejects.toThrow('no time')
  }))
