import { expect, test, vi } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import type { StoredRow } from '../../ports/key-value/key-value-store.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { namespaceRange, queueRange } from './waiter.ts'

const names = Array.from({ length: 20 }, (_, i) => `n${i}`)

function onSharingStore(body: (dure: Dure, processes: Processes) => Promise<void>): Promise<void> {
  return inVirtualTime(async (processes) => {
    const { dure } = processes.start()
    dure.store.prefersSharedCalls = () => true
    // Take one lock first to open the session, so that the tests do not count the commits for that.
    await dure.lock('first', () => {})
    await body(dure, processes)
  })
}

async function waiters(dure: Dure, range = namespaceRange('+lock')): Promise<StoredRow[]> {
  const rows: StoredRow[] = []
  for await (const row of dure.store.range(range)) rows.push(row)
  return rows
}

test('concurrent locks are acquired in one commit and released in one commit', () =>
  onSharingStore(async (dure) => {
    const commit = vi.spyOn(dure.store, 'commit')
    expect(await Promise.all(names.map((name) => dure.lock(name, () => name)))).toEqual(names)
    expect(commit).toHaveBeenCalledTimes(2)
    expect(await waiters(dure)).toEqual([])
  }))

test('two requests for one name are not batched', () =>
  onSharingStore(async (dure, { sleep }) => {
    let [inside, most] = [0, 0]
    const hold = async () => {
      most = Math.max(most, ++inside)
      await sleep(10)
      inside--
    }
    // Nest both calls in another lock, so that they bypass the in-memory wait queue and reach the store together.
    await dure.lock('outer', () => Promise.all([dure.lock('door', hold), dure.lock('door', hold)]))
    expect(most).toBe(1)
  }))

test('a lock that another process holds blocks only its own caller', () =>
  onSharingStore(async (dure, { start, eventually }) => {
    const ran: string[] = []
    const { all } = await start().dure.lock('n7', async () => {
      const all = Promise.all(names.map((name) => dure.lock(name, () => ran.push(name))))
      await eventually(async () => ran.toSorted(), names.filter((name) => name !== 'n7').sort())
      return { all }
    })
    await all
    expect(ran.at(-1)).toBe('n7')
  }))

test('in a batched release, only the lock whose row is gone counts as lost', () =>
  onSharingStore(async (dure, { eventually }) => {
    const end = Promise.withResolvers<void>()
    const ended = names.map((name) => dure.lock(name, () => end.promise).catch(({ code }: DureError) => code))
    await eventually(async () => (await waiters(dure)).length, names.length)
    await dure.store.delete((await waiters(dure, queueRange('+lock', 'n7')))[0]!.key)
    end.resolve()
    expect(await Promise.all(ended)).toEqual(names.map((name) => (name === 'n7' ? 'lease-lost' : undefined)))
  }))

test('a batched acquisition whose response is lost leaves no row behind', () =>
  onSharingStore(async (dure, { eventually }) => {
    const commit = dure.store.commit.bind(dure.store)
    vi.spyOn(dure.store, 'commit').mockImplementationOnce(async (...asked) => {
      await commit(...asked)
      throw new DureError('timeout', 'no answer', { outcome: 'unknown', retryable: true })
    })
    expect(await Promise.all(names.map((name) => dure.lock(name, () => name)))).toEqual(names)
    await eventually(() => waiters(dure), [])
  }))
