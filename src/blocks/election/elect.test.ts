import { expect, test, vi } from 'vitest'
import { DureError } from '../../foundation/errors.ts'
import { formatError, UNNUMBERED_FORMAT } from '../../ports/key-value/store-format.ts'
import type { Claim } from '../core/claim/claim.ts'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'

const untilOver = ({ signal }: Claim) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve, { once: true }))

test('one candidate leads at a time, and the next takes over when it is closed', () =>
  inVirtualTime(async ({ start, retry }) => {
    const terms: { readonly who: number; readonly token: number }[] = []
    let leading = 0
    const candidates = Array.from({ length: 3 }, () => start().dure).map((dure, who) =>
      dure.elect('billing', async (lead) => {
        expect(++leading).toBe(1)
        terms.push({ who, token: lead.token })
        await untilOver(lead)
        leading--
      }),
    )
    for (let count = 1; count <= 3; count++) {
      await retry(() => expect(terms.length).toBe(count))
      const { who } = terms.at(-1)!
      expect(candidates.map(({ isLeading }) => isLeading)).toEqual([0, 1, 2].map((each) => each === who))
      await candidates[who]!.close()
    }
    expect(new Set(terms.map(({ who }) => who)).size).toBe(3)
    expect(terms.map(({ token }) => token)).toEqual(terms.map(({ token }) => token).toSorted((a, b) => a - b))
  }))

test('a candidate remains the leader after its function returns', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [one, two] = [start().dure, start().dure]
    const led: string[] = []
    await using first = one.elect('a', () => led.push('one'))
    await retry(() => expect(first.isLeading).toBe(true))
    await using second = two.elect('a', () => led.push('two'))
    expect(await one.transact(() => 'some time later')).toBe('some time later')
    expect([led, second.isLeading]).toEqual([['one'], false])
    await one.close()
    await retry(() => expect(second.isLeading).toBe(true))
    await first.ended
  }))

test('an unknown option is rejected', () =>
  inVirtualTime(async ({ start }) => {
    const one = start().dure
    expect(() => one.elect('a', () => 1, { onerror: () => 1 } as object)).toThrow('did you mean "onError"?')
    expect(() => one.elect('a', () => 1, { onError: 5 as never })).toThrow('onError is 5')
  }))

test('a candidate whose function throws resigns, is degraded for a minute, and campaigns again', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const { dure } = start({ logger })
    const lead = vi.fn().mockRejectedValueOnce(new Error('no printer'))
    const candidate = dure.elect('a', lead)
    await sleep(500)
    expect([lead.mock.calls.length, candidate.isLeading]).toEqual([1, false])
    await sleep(1_000)
    expect([lead.mock.calls.length, candidate.isLeading]).toEqual([2, true])
    expect(logger.entries).toMatchObject([{ message: expect.stringContaining('resigned') }])
    expect((await dure.health()).workers).toMatchObject([{ kind: 'election', state: 'degraded' }])
    await sleep(60_000)
    expect((await dure.health()).workers).toMatchObject([{ state: 'running' }])
    await candidate.close()
    await candidate.ended
  }))

test('a candidate that may not campaign ends with that error', () =>
  inVirtualTime(async ({ start }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    vi.spyOn(store, 'lease').mockRejectedValue(new DureError('forbidden', 'no role'))
    const refused = dure.elect('a', untilOver)
    await expect(refused.ended).rejects.toThrow('no role')
    expect((await dure.health()).workers).toMatchObject([{ kind: 'election', state: 'failed' }])
    await expect(refused.close()).rejects.toThrow('no role')
    expect((await dure.health()).workers).toEqual([])
  }))

test('onError receives the error of the function, and the next candidate leads', () =>
  inVirtualTime(async ({ start, retry }) => {
    const [one, two] = [start().dure, start().dure]
    const told: unknown[] = []
    await using _first = one.elect('b', () => Promise.reject(new Error('no paper')), {
      onError: (error) => told.push(error),
    })
    await retry(() => expect(told.length).toBe(1))
    await using second = two.elect('b', untilOver)
    await retry(() => expect(second.isLeading).toBe(true))
    expect(told).toEqual([new Error('no paper')])
  }))

test('isLeading is false once the signal has fired, even while the function still runs', () =>
  inVirtualTime(async ({ start, retry }) => {
    const one = start().dure
    let afterwards: boolean | undefined
    const candidate = one.elect('a', async (lead) => {
      await untilOver(lead)
      afterwards = candidate.isLeading
    })
    await retry(() => expect(candidate.isLeading).toBe(true))
    await one.close()
    await retry(() => expect(afterwards).toBe(false))
  }))

test('a candidate leads again after abandoning a lease that the store still held', () =>
  inVirtualTime(async ({ start, retry }) => {
    const { dure, store } = start()
    const lease = await store.lease({ ttlMs: 10_000 })
    const givenUp = new AbortController()
    vi.spyOn(lease, 'signal', 'get').mockReturnValue(givenUp.signal)
    vi.spyOn(store, 'lease').mockResolvedValueOnce(lease)
    const watch = vi.spyOn(store, 'watch')
    let terms = 0
    await using _candidate = dure.elect('billing', () => terms++)
    await retry(() => expect(terms).toBe(1))
    givenUp.abort()
    await retry(() => expect(watch).toHaveBeenCalled())
    vi.restoreAllMocks()
    await lease.release()
    await retry(() => expect(terms).toBe(2))
  }))

test('a candidate survives the `closed` error of another client, and an onError that rejects', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const lead = vi.fn().mockRejectedValueOnce(new DureError('closed', 'the store is closed'))
    const candidate = start().dure.elect('a', lead, { onError: () => Promise.reject(new Error('no pager')) })
    await sleep(2_000)
    expect([lead.mock.calls.length, candidate.isLeading]).toEqual([2, true])
  }))

test('a function that outlasts its leadership is reported until it returns', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure, store } = start()
    const lease = await store.lease({ ttlMs: 10_000 })
    vi.spyOn(store, 'lease').mockResolvedValueOnce(lease)
    dure.elect('a', () => sleep(10_000))
    await sleep(100)
    await lease.release()
    for (const state of ['degraded', 'running']) {
      await sleep(6_000)
      expect((await dure.health()).workers).toMatchObject([{ state }])
    }
  }))

test('a candidate waits for the migration of its store, and reports that meanwhile', () =>
  inVirtualTime(async ({ start, retry }) => {
    const { dure, store } = start({ logger: recordingLogger() })
    const refusal = formatError('the store', { format: UNNUMBERED_FORMAT, isMigrating: false })
    const leases = vi.spyOn(store, 'lease').mockRejectedValue(refusal)
    const candidate = dure.elect('billing', untilOver)
    await retry(async () => expect((await dure.health()).workers).toMatchObject([{ state: 'failed' }]))
    leases.mockRestore()
    await retry(() => expect(candidate.isLeading).toBe(true))
    await candidate.close()
  }))
