import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import type { CommitResult, KeyValueStore, Transaction } from '../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../ports/key-value/lease.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'
import { listLocks } from './inspect.ts'

type Send = () => Promise<CommitResult>

/** Processes whose stores can use each other's leases, as the clients of a cluster can. A commit takes 1 ms. */
function sharingLeases({ start, sleep, eventually }: Processes) {
  const leases = new Map<string, { readonly lease: Lease; readonly commit: KeyValueStore['commit'] }>()
  const counts = { commits: 0, grants: 0, reads: 0, watches: 0 }
  const hooks = { grant: (send: Send) => send() }
  const observer = start().store
  const queue = async () => (await listLocks(observer, 'lock', {}))[0]
  const isGrant = ({ operations }: Transaction) => operations.map(({ kind }) => kind).join() === 'put,delete'
  return {
    counts,
    hooks,
    queue,
    untilWaiters: (count: number) => eventually(async () => (await queue())?.waiters.length, count),
    client(): Dure {
      const { dure, store } = start()
      const [commit, lease] = [store.commit.bind(store), store.lease.bind(store)]
      const [range, watch] = [store.range.bind(store), store.watch.bind(store)]
      Object.assign(store, { manualLeases: { named: (id: string) => leases.get(id)!.lease } })
      store.lease = async (options) => {
        const granted = await lease(options)
        leases.set(granted.id, { lease: granted, commit })
        return granted
      }
      store.range = (...args) => {
        counts.reads++
        return range(...args)
      }
      store.watch = (...args) => {
        counts.watches++
        return watch(...args)
      }
      store.commit = async (transaction, options) => {
        counts.commits++
        await sleep(1)
        const [put] = transaction.operations
        if (!isGrant(transaction) || put?.kind !== 'put') return commit(transaction, options)
        const result = await hooks.grant(() => leases.get(put.lease!.id)!.commit(transaction, options))
        if (result.committed) counts.grants++
        return result
      }
      return dure
    },
  }
}

/**
 * Sets up a lock with one holder, and one waiter for each of `names`. The holder is made to wait for the lock first,
 * because only a holder that saw contention hands the lock directly to the next waiter.
 */
async function queueUp(processes: Processes, names: readonly string[]) {
  const world = sharingLeases(processes)
  const order: string[] = []
  const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  void world.client().lock('door', () => first.promise)
  await world.untilWaiters(0)
  const holder = world.client().lock('door', () => second.promise)
  await world.untilWaiters(1)
  first.resolve()
  await world.untilWaiters(0)
  const waiters: { dure: Dure; controller: AbortController; ended: Promise<unknown> }[] = []
  for (const name of names) {
    const [dure, controller] = [world.client(), new AbortController()]
    const ended = dure
      .lock('door', () => void order.push(name), { signal: controller.signal })
      .catch(({ code }: DureError) => code)
    waiters.push({ dure, controller, ended })
    await world.untilWaiters(waiters.length)
  }
  const finish = async (): Promise<unknown[]> => {
    second.resolve()
    await holder
    const results = await Promise.all(waiters.map(({ ended }) => ended))
    await processes.eventually(world.queue, undefined)
    return results
  }
  return { ...world, order, waiters, finish }
}

test('under steady contention a handover is one commit, and holders take turns with increasing tokens', () =>
  inVirtualTime(async (processes) => {
    const { client, counts, queue } = sharingLeases(processes)
    const [clients, rounds] = [16, 20]
    const turns: { index: number; token: number }[] = []
    let holders = 0
    await Promise.all(
      Array.from({ length: clients }, async (_, index) => {
        const dure = client()
        for (let round = 0; round < rounds; round++) {
          await dure.lock('door', async ({ token }) => {
            expect(++holders).toBe(1)
            turns.push({ index, token })
            await processes.sleep(1)
            holders--
          })
        }
      }),
    )
    expect(turns.map(({ index }) => index)).toEqual(turns.map((_, at) => turns[at % clients]!.index))
    expect(turns.every(({ token }, at) => at === 0 || token > turns[at - 1]!.token)).toBe(true)
    expect(counts.grants).toBeGreaterThanOrEqual(turns.length - 3)
    // One commit joins the queue, and one hands the lock over.
    expect(counts.commits).toBeLessThanOrEqual(2 * turns.length + 2 * clients)
    expect(counts.reads).toBeLessThan(turns.length / 2)
    expect(counts.watches).toBeLessThanOrEqual(4 * clients)
    expect(await queue()).toBeUndefined()
  }))

test('a granted lock is listed with its token, and accepts writes that hold it', () =>
  inVirtualTime(async (processes) => {
    const { client, counts, queue, untilWaiters, finish } = await queueUp(processes, [])
    const dure = client()
    const granted = dure.lock('door', async (lock) => {
      expect((await queue())?.holders).toMatchObject([{ token: lock.token }])
      await dure.transact((tx) => tx.put(dure.keyspace('doors'), 'front', 'open'), { holding: lock })
    })
    await untilWaiters(1)
    await Promise.all([finish(), granted])
    expect(counts.grants).toBe(1)
  }))

test.for(['before', 'after'] as const)('a waiter that aborts just %s its grant passes the lock on', (when) =>
  inVirtualTime(async (processes) => {
    const { hooks, order, waiters, finish, untilWaiters } = await queueUp(processes, ['a', 'b', 'c'])
    hooks.grant = async (send) => {
      hooks.grant = (next) => next()
      waiters[0]!.controller.abort()
      // Deleting the aborted waiter's row takes 1 ms. With `when === 'before'`, let that delete finish before the
      // handover is sent.
      if (when === 'before') await untilWaiters(2)
      return send()
    }
    expect(await finish()).toEqual(['aborted', undefined, undefined])
    expect(order).toEqual(['b', 'c'])
  }),
)

test('a waiter that has closed its client is skipped', () =>
  inVirtualTime(async (processes) => {
    const { hooks, order, waiters, finish } = await queueUp(processes, ['a', 'b', 'c'])
    hooks.grant = async (send) => {
      hooks.grant = (next) => next()
      await waiters[1]!.dure.close()
      return send()
    }
    await finish()
    expect(order).toEqual(['a', 'c'])
  }))

test.for([
  ['is refused', 'lease-lost', 'failed', false],
  ['is lost', 'timeout', 'unknown', false],
  ['commits without a response', 'timeout', 'unknown', true],
] as const)('the lock passes on in order when every grant %s', ([, code, outcome, isSent]) =>
  inVirtualTime(async (processes) => {
    const { hooks, order, finish } = await queueUp(processes, ['a', 'b', 'c'])
    hooks.grant = async (send) => {
      if (isSent) await send()
      throw new DureError(code, 'the grant failed', { outcome })
    }
    expect(await finish()).toEqual([undefined, undefined, undefined])
    expect(order).toEqual(['a', 'b', 'c'])
  }),
)
