import { describe, expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { DureError } from '../../foundation/errors.ts'
import type { Claim } from '../core/claim/claim.ts'
import { inVirtualTime, type Processes } from '../core/testing/in-virtual-time.ts'

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'fine',
    ({ code }: DureError) => code,
  )

/** A promise that the test resolves itself. */
function gate(): { readonly opened: Promise<void>; open(): void } {
  const { promise, resolve } = Promise.withResolvers<void>()
  return { opened: promise, open: resolve }
}

test('holders run one at a time, in arrival order, with increasing fencing tokens', () =>
  inVirtualTime(async ({ start, retry }) => {
    const all = Array.from({ length: 5 }, () => start().dure)
    const order: string[] = []
    const tokens: number[] = []
    let inside = 0
    const first = gate()
    const hold = (dure: Dure, name: string, until?: Promise<void>) =>
      dure.lock('door', async ({ token }) => {
        expect(++inside).toBe(1)
        order.push(name)
        tokens.push(token)
        await until
        inside--
      })
    const work = [hold(all[0]!, 'a', first.opened)]
    for (const [at, name] of ['b', 'c', 'd', 'e'].entries()) {
      await queued(retry, all[0]!, at + 1)
      work.push(hold(all[at + 1]!, name))
    }
    await queued(retry, all[0]!, 5)
    first.open()
    await Promise.all(work)
    expect(order.join('')).toBe('abcde')
    expect(tokens.toSorted((x, y) => x - y)).toEqual(tokens)
    await queued(retry, all[0]!, 0)
  }))

test('returns the result of the function, and releases the lock when it throws', () =>
  inVirtualTime(async ({ start }) => {
    const { dure } = start()
    expect(await dure.lock('a', () => 7)).toBe(7)
    await expect(dure.lock('a', () => Promise.reject(new Error('no')))).rejects.toThrow('no')
    expect(await dure.lock('a', () => 8, { waitMs: 0 })).toBe(8)
  }))

test('several names are acquired together, in sorted order', () =>
  inVirtualTime(async ({ start }) => {
    const [one, two] = [start().dure, start().dure]
    let inside = 0
    const work = Array.from({ length: 20 }, (_, i) =>
      (i % 2 ? one : two).lock(i % 2 ? ['b', 'a'] : ['a', 'b', 'a'], async () => {
        expect(++inside).toBe(1)
        await undefined
        inside--
      }),
    )
    await Promise.all(work)
    expect(await one.lock(['a', 'c'], () => codeOf(two.lock('c', () => 1, { waitMs: 0 })))).toBe(
      'not-acquired',
    )
  }))

test('a lock that is acquired repeatedly reuses one row key', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start()
    const commit = store.commit.bind(store)
    const keys = new Set<string>()
    store.commit = (transaction, options) => {
      for (const { key } of transaction.operations) keys.add(new TextDecoder().decode(key))
      return commit(transaction, options)
    }
    for (let i = 0; i < 10; i++) await dure.lock('a', () => i)
    expect(keys.size).toBe(1)
  }))

test('permits limit the number of concurrent holders', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const all = Array.from({ length: 4 }, () => start().dure)
    let inside = 0
    let most = 0
    const work = Array.from({ length: 40 }, (_, i) =>
      all[i % 4]!.lock(
        'gpu',
        async () => {
          most = Math.max(most, ++inside)
          await sleep(1)
          inside--
        },
        { permits: 3 },
      ),
    )
    await Promise.all(work)
    expect(most).toBe(3)
    const other = all[0]!.lock('gpu', () => all[1]!.lock('gpu', () => 1, { permits: 2, waitMs: 100 }), {
      permits: 3,
    })
    await expect(other).rejects.toThrow('requested with 2 permits')
  }))

test('undefined options are treated as omitted', () =>
  inVirtualTime(async ({ start }) => {
    const [one, two] = [start().dure, start().dure]
    const options = { permits: undefined, waitMs: undefined, signal: undefined }
    const second = () => codeOf(two.lock('a', () => 1, { waitMs: 0 }))
    expect(await one.lock('a', second, options)).toBe('not-acquired')
  }))

describe('errors', () => {
  test('a caller that times out gets an error, and leaves the queue', () =>
    inVirtualTime(async ({ start, retry }) => {
      const [one, two] = [start().dure, start().dure]
      const over = gate()
      const held = one.lock('a', () => over.opened)
      await queued(retry, one, 1, 'a')
      expect(await codeOf(two.lock('a', () => 1, { waitMs: 0 }))).toBe('not-acquired')
      const waited = two.lock('a', () => 1, { waitMs: 20 })
      await expect(waited).rejects.toThrow('did not get the lock "a" within 20 ms')
      const controller = new AbortController()
      const given = two.lock('a', () => 1, { signal: controller.signal })
      await queued(retry, one, 2, 'a')
      controller.abort()
      expect(await codeOf(given)).toBe('aborted')
      await queued(retry, one, 1, 'a')
      over.open()
      await held
      expect(await two.lock('a', () => 2, { waitMs: 0 })).toBe(2)
    }))

  test('when half of a thousand waiters abort, the others acquire the lock one by one', () =>
    inVirtualTime(async ({ start, retry }) => {
      const all = Array.from({ length: 4 }, () => start().dure)
      const over = gate()
      const held = all[0]!.lock('a', () => over.opened)
      await queued(retry, all[0]!, 1, 'a')
      const impatient = new AbortController()
      let inside = 0
      const waits = Array.from({ length: 1_000 }, (_, i) =>
        all[i % 4]!.lock(
          'a',
          async () => {
            expect(++inside).toBe(1)
            await undefined
            inside--
          },
          i % 8 < 4 ? { signal: impatient.signal } : {},
        ),
      )
      const ends = Promise.all(waits.map(codeOf))
      await queued(retry, all[0]!, 4, 'a')
      impatient.abort()
      over.open()
      const codes = await ends
      expect([
        codes.filter((code) => code === 'aborted').length,
        codes.filter((code) => code === 'fine').length,
      ]).toEqual([500, 500])
      await held
      await queued(retry, all[0]!, 0, 'a')
    }))

  test('a holder that loses the lock is notified, and its writes are fenced off', () =>
    inVirtualTime(async ({ start }) => {
      const [one, two] = [start().dure, start().dure]
      const notes = one.keyspace<string>('notes')
      const run = one.lock('a', async (lock) => {
        await one.transact((tx) => tx.put(notes, 'n', 'held'), { holding: lock })
        await removeWaiters(one)
        const after = await two.lock('a', async (next) => {
          expect(next.token).toBeGreaterThan(lock.token)
          return codeOf(one.transact((tx) => tx.put(notes, 'n', 'late'), { holding: lock }))
        })
        expect(after).toBe('lease-lost')
        return 'done'
      })
      expect(await codeOf(run)).toBe('lease-lost')
      expect((await notes.get('n')).value).toBe('held')
      expect(await one.lock('a', () => 'again')).toBe('again')
    }))

  test('a deadlock of nested locks aborts the youngest wait, and the error shows the cycle', () =>
    inVirtualTime(async ({ start }) => {
      const [one, two] = [0, 1].map((i) => start({}, { name: `client ${i}` }).dure) as [Dure, Dure]
      const both = [gate(), gate()] as const
      const nested = async (dure: Dure, first: string, second: string, at: 0 | 1) =>
        dure.lock(first, async () => {
          both[at].open()
          await both[1 - at]!.opened
          return dure.lock(second, () => `${first} and ${second}`)
        })
      const ends = await Promise.allSettled([nested(one, 'a', 'b', 0), nested(two, 'b', 'a', 1)])
      const lost = ends.filter((end) => end.status === 'rejected')
      expect(lost.length).toBe(1)
      expect(lost[0]!.reason).toMatchObject({ code: 'deadlock' })
      expect(lost[0]!.reason.message).toMatch(/client \d waits for "[ab]", which client \d holds/)
    }))

  test('a lock that is requested inside itself is a deadlock', () =>
    inVirtualTime(async ({ start }) => {
      const one = start().dure
      const inside = one.lock('a', () => one.lock('b', () => one.lock('a', () => 1)))
      await expect(inside).rejects.toMatchObject({
        code: 'deadlock',
        message: expect.stringContaining('"a"'),
      })
    }))

  test('two calls inside one lock that request the same inner lock do not deadlock', () =>
    inVirtualTime(async ({ start, retry }) => {
      const one = start().dure
      const order: string[] = []
      const use = (name: string, until?: () => Promise<void>) =>
        one.lock('account', async () => {
          order.push(`${name} in`)
          await until?.()
          order.push(`${name} out`)
        })
      await one.lock('batch', () =>
        Promise.all([use('first', () => queued(retry, one, 2, 'account')), use('second')]),
      )
      expect(order).toEqual(['first in', 'first out', 'second in', 'second out'])
    }))

  test('locks work on a cluster that cannot compare ranges yet', () =>
    inVirtualTime(async ({ start, retry }) => {
      const [one, two] = [start(), start()].map(({ dure, store }) => {
        const commit = store.commit.bind(store)
        store.commit = async (transaction, options) => {
          if (!transaction.ranges) return commit(transaction, options)
          throw new DureError('timeout', 'the cluster uses protocol version 2', { retryable: true })
        }
        return dure
      }) as [Dure, Dure]
      const order: string[] = []
      await one.lock('a', async () => {
        const next = two.lock('a', () => order.push('second'))
        await queued(retry, one, 2, 'a')
        order.push('first')
        return { next }
      })
      await retry(() => expect(order).toEqual(['first', 'second']))
    }))

  test('an abandoned request that arrives late acquires nothing', () =>
    inVirtualTime(async ({ start, retry }) => {
      const { dure, store } = start()
      const commit = store.commit.bind(store)
      let arrive: (() => ReturnType<typeof commit>) | undefined
      let isTakenBack = false
      store.commit = async (transaction, options) => {
        if (transaction.ranges === undefined || arrive !== undefined) {
          const result = await commit(transaction, options)
          isTakenBack ||= transaction.operations.some(({ kind }) => kind === 'delete')
          return result
        }
        arrive = () => commit(transaction, options)
        throw new DureError('timeout', 'no answer came', { outcome: 'unknown' })
      }
      const given = dure.lock('a', () => 1, { waitMs: 0 })
      await expect(given).rejects.toMatchObject({ code: 'timeout', outcome: 'failed' })
      await retry(() => expect(isTakenBack).toBe(true))
      expect((await arrive!()).committed).toBe(false)
      const other = start().dure
      expect(await other.lock('a', () => 'free', { waitMs: 0 })).toBe('free')
    }))

  test.for([
    ['a held lock', true, 'not-acquired'],
    ['a failing store', false, 'timeout'],
  ] as const)('calls that queue in one process all report %s alike', ([, responds, code]) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure, store } = start()
      const commit = store.commit.bind(store)
      // Slow down commits, so that the second and third calls, which wait behind the first, time out before the store
      // responds to them.
      store.commit = (...args) => sleep(50).then(() => commit(...args))
      if (!responds)
        store.lease = () => Promise.reject(new DureError('unavailable', 'down', { retryable: true }))
      const wait = (delayMs: number) =>
        codeOf(sleep(delayMs).then(() => dure.lock('a', () => 1, { waitMs: 1_000 })))
      const codes = await start().dure.lock('a', () => Promise.all([0, 10, 20].map(wait)))
      expect(codes).toEqual([code, code, code])
    }),
  )

  test.for<[string, (dure: Dure) => Promise<unknown>, string]>([
    ['no name', (dure) => dure.lock('', () => 1), 'the name of the lock is ""'],
    ['no names', (dure) => dure.lock([], () => 1), 'an array of length 0'],
    ['no function', (dure) => dure.lock('a', 5 as never), 'under the lock is 5'],
    [
      'a misnamed option',
      (dure) => dure.lock('a', () => 1, { timeoutMs: 5 } as object),
      'did you mean "waitMs"?',
    ],
    ['a string as waitMs', (dure) => dure.lock('a', () => 1, { waitMs: '5' as never }), 'waitMs is "5"'],
    ['no permits', (dure) => dure.lock('a', () => 1, { permits: 0 }), 'permits is 0'],
    [
      'a forged claim',
      (dure) => dure.transact(() => 1, { holding: { token: 1 } as Claim }),
      'holding is an object',
    ],
    [
      'a claim that is undefined',
      (dure) => dure.transact(() => 1, { holding: undefined }),
      'holding is undefined in the options of dure.transact: omit it to write without checking a claim',
    ],
  ])('%s is refused', ([, call, message]) =>
    inVirtualTime(async ({ start }) => {
      await expect(call(start().dure)).rejects.toMatchObject({
        code: 'invalid',
        message: expect.stringContaining(message),
      })
    }),
  )
})

/** Waits until the lock has this many holders and waiters. */
async function queued(retry: Processes['retry'], dure: Dure, count: number, name = 'door'): Promise<void> {
  const { store } = dure
  const from = new TextEncoder().encode(`+lock\0${name}\0`)
  const to = new TextEncoder().encode(`+lock\0${name}\x01`)
  await retry(async () => {
    let found = 0
    for await (const _ of store.range({ from, to })) found++
    expect(found).toBe(count)
  })
}

/** Simulates lease expiry, as after a long network partition. */
async function removeWaiters(dure: Dure): Promise<void> {
  const from = new TextEncoder().encode('+lock\0')
  const to = new TextEncoder().encode('+lock\x01')
  for await (const { key } of dure.store.range({ from, to })) await dure.store.delete(key)
}

test('more names than one commit can take are refused', () =>
  inVirtualTime(async ({ start }) => {
    await using dure = start().dure
    const names = Array.from({ length: 129 }, (_, i) => `bill/${i}`)
    await expect(dure.lock(names, () => 1)).rejects.toThrow('cannot lock 129 names')
    expect(await dure.lock(names.slice(1), () => 1)).toBe(1)
  }))
