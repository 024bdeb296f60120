import { describe, expect, test, vi } from 'vitest'
import type { Dure } from '../../../src/app/dure.ts'
import { REQUESTS_MAX } from '../../../src/blocks/core/admission/request-window.ts'
import { inVirtualTime, type Processes } from '../../../src/blocks/core/testing/in-virtual-time.ts'
import { limitCapacity } from '../../../src/blocks/core/testing/limit-capacity.ts'
import { addLatency } from '../../../src/blocks/core/testing/store-latency.ts'
import type { StandardSchema } from '../../../src/blocks/keyspace/standard-schema.ts'

const range = (length: number): number[] => Array.from({ length }, (_, at) => at)

/** A schema that takes longer for earlier revisions. */
const unevenSchema = ({ sleep }: Processes): StandardSchema<number> => ({
  '~standard': {
    version: 1,
    vendor: 'test',
    validate: (value) => sleep(60 - 20 * (value as number)).then(() => ({ value: value as number })),
  },
})

interface Scenario {
  /** Calls that replace each other. */
  readonly calls: readonly (() => Promise<unknown>)[]
  readonly read: () => Promise<unknown>
  readonly expected: unknown
  /** Whether each call is one request, which a store may reorder. The store then has no latency. */
  readonly isOneRequest?: true
}

type Open = (dure: Dure, name: string, processes: Processes) => Scenario

const debounced =
  (hasSchema: boolean): Open =>
  (dure, name, processes) => {
    const queue = dure.queue<number>(name, hasSchema ? { schema: unevenSchema(processes) } : {})
    const debounce = { key: 'document', delayMs: 60_000 }
    let id = ''
    const add = (revision: number) => async () => (id = (await queue.add(revision, { debounce })).id)
    return { calls: [1, 2, 3].map(add), read: async () => (await queue.get(id).state())?.data, expected: 3 }
  }

const indexes = { value: { by: (value: number) => value } }
const hourly = { everyMs: 3_600_000 }

const scenarios: Record<string, Open> = {
  'debounced adds': debounced(false),
  'debounced adds with an asynchronous schema': debounced(true),
  'puts of a stored schedule': (dure, name, processes) => {
    const { schedules } = dure.queue<number>(name, { schema: unevenSchema(processes) })
    const calls = [1, 2, 3].map((revision) => () => schedules.put('a', hourly, revision))
    return { calls, read: async () => (await schedules.get('a'))?.data, expected: 3 }
  },
  'put, pause and resume of a stored schedule': (dure, name) => {
    const { schedules } = dure.queue<number>(name)
    const calls = [
      () => schedules.put('a', hourly, 1),
      () => schedules.pause('a'),
      () => schedules.resume('a'),
    ]
    return { calls, read: async () => (await schedules.get('a'))?.isPaused, expected: false }
  },
  'put and delete of a stored schedule': (dure, name) => {
    const { schedules } = dure.queue<number>(name)
    const calls = [() => schedules.put('a', hourly, 1), () => schedules.delete('a')]
    return { calls, read: () => schedules.get('a'), expected: undefined }
  },
  'pause and resume of a queue': (dure, name) => {
    const queue = dure.queue(name)
    const calls = [() => queue.resume(), () => queue.pause(), () => queue.resume()]
    return { calls, read: async () => (await queue.count()).isPaused, expected: false }
  },
  'sets of a cache': (dure, name) => {
    const cache = dure.cache<number>(name, { ttlMs: 60_000 })
    const calls = [
      () => cache.set('a', 1, { tags: ['tag'] }),
      () => cache.set('a', 2),
      () => cache.set('a', 3),
    ]
    return { calls, read: () => cache.get('a'), expected: 3 }
  },
  ...Object.fromEntries(
    (['delete', 'invalidate', 'clear'] as const).map((method): [string, Open] => [
      `set and ${method} of a cache`,
      (dure, name) => {
        const cache = dure.cache<number>(name, { ttlMs: 60_000 })
        const remove = {
          delete: () => cache.delete('a'),
          invalidate: () => cache.invalidate({ tag: 'tag' }),
          clear: () => cache.clear(),
        }[method]
        const calls = [() => cache.set('a', 1, { tags: ['tag'] }), remove]
        return { calls, read: () => cache.get('a'), expected: undefined }
      },
    ]),
  ),
  'put and delete of a key': (dure, name) => {
    const rows = dure.keyspace<number>(name)
    const calls = [() => rows.put('a', 1), () => rows.delete('a')]
    return { calls, read: async () => (await rows.get('a')).value, expected: undefined, isOneRequest: true }
  },
  'writes of a key with an asynchronous schema': (dure, name, processes) => {
    const rows = dure.keyspace(name, { schema: unevenSchema(processes) })
    const calls = [() => rows.put('a', 1), () => rows.delete('a'), () => rows.put('a', 3)]
    return { calls, read: async () => (await rows.get('a')).value, expected: 3, isOneRequest: true }
  },
  'writes of an indexed key': (dure, name) => {
    const rows = dure.keyspace<number>(name, { indexes })
    const calls = [() => rows.put('a', 1), () => rows.delete('a'), () => rows.put('a', 3)]
    return { calls, read: async () => (await rows.get('a')).value, expected: 3 }
  },
}

test.each(Object.keys(scenarios))('overlapping calls keep their order: %s', (title) =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const latency = addLatency(store, processes)
    const wrong: number[] = []
    for (const trial of range(40)) {
      const { calls, read, expected, isOneRequest } = scenarios[title]!(dure, `trial-${trial}`, processes)
      if (isOneRequest) latency.roundTripMs = 0
      const pending: Promise<unknown>[] = []
      for (const call of calls) {
        pending.push(call().catch((error: unknown) => error))
        if (trial % 10 > 0) await processes.sleep((trial % 10) * 2)
      }
      const hasFailed = (await Promise.all(pending)).some((result) => result instanceof Error)
      if (hasFailed || (await read()) !== expected) wrong.push(trial)
    }
    expect(wrong).toEqual([])
  }),
)

describe('a burst of 1,000 calls for one key', () => {
  test('debounced adds take two commits, and only the first creates a job', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const latency = addLatency(store, processes)
      const queue = dure.queue<number>('titles')
      const options = { debounce: { key: 'document', delayMs: 60_000 }, timeoutMs: 200 }
      const added = await Promise.all(range(1_000).map((revision) => queue.add(revision, options)))
      expect(latency.writes).toBe(2)
      expect(new Set(added.map(({ id }) => id)).size).toBe(1)
      expect(added.map(({ isDuplicate }) => isDuplicate)).toEqual(range(1_000).map((at) => at > 0))
      expect(await queue.get(added[0]!.id).state()).toMatchObject({ data: 999 })
    }))

  test('cache writes share commits, and each has the result that it would have in turn', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const latency = addLatency(store, processes)
      const cache = dure.cache<unknown>('prices', { ttlMs: 60_000, sizeBytesMax: 1e9 })
      const write = (at: number) =>
        at % 4 === 3 ? cache.set('tea', at) : at % 4 === 1 ? cache.set('tea', 1n) : cache.delete('tea')
      const results = await Promise.all(range(1_000).map((at) => write(at).catch(({ code }) => code)))
      expect(results).toEqual(range(1_000).map((at) => [at > 0, 'invalid', false, undefined][at % 4]))
      expect(latency.writes).toBe(2)
      expect(await cache.get('tea')).toBe(999)
    }))

  test('repeats of a put of a schedule share a read, and pauses of a queue a commit', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const latency = addLatency(store, processes)
      const queue = dure.queue<number>('digests')
      await Promise.all(range(1_000).map(() => queue.schedules.put('a', hourly, 1)))
      expect(latency).toMatchObject({ reads: 2, writes: 1 })
      await Promise.all(range(1_000).map((at) => (at % 2 === 0 ? queue.resume() : queue.pause())))
      expect(latency.writes).toBe(3)
      expect((await queue.count()).isPaused).toBe(true)
    }))

  test('puts of a key without indexes do not wait for each other', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      addLatency(store, processes)
      const rows = dure.keyspace('rows', { schema: unevenSchema(processes) })
      const written = await Promise.all(range(1_000).map(() => rows.put('a', 3, { timeoutMs: 50 })))
      expect(new Set(written.map(({ version }) => version)).size).toBe(1_000)
    }))
})

test('300 concurrent puts of an indexed key take one commit each', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const rows = dure.keyspace<number>('rows', { indexes })
    await rows.put('a', -1)
    const latency = addLatency(store, processes)
    await Promise.all(range(300).map((at) => rows.put('a', at)))
    expect(latency.writes).toBeLessThanOrEqual(301)
    expect((await rows.get('a')).value).toBe(299)
  }))

test('a decision that is aborted while it waits does not let the next one overtake', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const streams = start().dure.eventStore<number[], number>('numbers', {
      initial: [],
      evolve: (state, event) => [...state, event],
    })
    const controller = new AbortController()
    const first = streams.decide('a', () => sleep(100).then(() => [1]))
    const second = streams.decide('a', () => [2], { signal: controller.signal })
    const third = streams.decide('a', () => [3])
    controller.abort()
    await expect(second).rejects.toMatchObject({ code: 'aborted', outcome: 'failed' })
    expect(await Promise.all([first, third])).toEqual([[1], [1, 3]])
  }))

describe('a caller that computes after its calls', () => {
  test('does not use up the timeout of a put, and a delete does not overtake it', () =>
    inVirtualTime(async ({ start }) => {
      const { dure, store } = start()
      const [put, remove] = [vi.spyOn(store, 'put'), vi.spyOn(store, 'delete')]
      const calls = [dure.keyspace('rows').put('a', 1), dure.keyspace('rows').delete('a')] as const
      expect([put.mock.calls.length, remove.mock.calls.length]).toEqual([0, 0])
      expect((await Promise.all(calls))[1]).toMatchObject({ existed: true })
      const alone = dure.keyspace('rows').delete('a')
      expect(remove).toHaveBeenCalledTimes(2)
      await alone
    }))

  test.each([undefined, 1_000])('does not use up the timeoutMs %s of ordered calls', (timeoutMs) =>
    inVirtualTime(async (processes) => {
      const { clock } = processes.runtime
      let blockedMs = 0
      const monotonicMs = (): number => clock.monotonicMs() + blockedMs
      const { dure, store } = processes.start({}, { clock: { ...clock, monotonicMs } })
      addLatency(store, processes)
      const rows = dure.keyspace<number>('rows', { indexes })
      const cache = dure.cache<number>('pages', { ttlMs: 60_000 })
      const queue = dure.queue<number>('digests')
      const options = timeoutMs === undefined ? {} : { timeoutMs }
      const calls = range(5).flatMap((at) => [
        rows.put(`${at}`, at, options),
        rows.delete(`${at}`, options),
        cache.set('home', at, options),
        cache.delete('home', options),
        queue.schedules.put('a', hourly, at, options),
        queue.pause(options),
      ])
      blockedMs = 40_000
      await Promise.all(calls)
    }),
  )
})

describe('repeated calls that change nothing do not run in turn', () => {
  const options = { timeoutMs: 2_000 }

  test('conditional puts and deletes of an indexed key', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const rows = dure.keyspace<number>('rows', { indexes })
      const { version: ifVersion } = await rows.put('a', -1)
      addLatency(store, processes, 60)
      const puts = range(500).map((at) =>
        rows.put('a', at, { ...options, ifVersion }).catch(({ code }) => code),
      )
      const deletes = range(500).map(() => rows.delete('a', options))
      expect((await Promise.all(puts)).filter((code) => code === 'comparison-failed')).toHaveLength(499)
      expect((await Promise.all(deletes)).filter(({ existed }) => existed)).toHaveLength(1)
    }))

  test('cancellations of a run', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const run = await dure.saga('order', async () => {}).start(0, { id: 'a' })
      addLatency(store, processes, 60)
      const cancelled = await Promise.all(range(500).map(() => run.cancel('late', options)))
      expect(new Set(cancelled)).toEqual(new Set([true]))
    }))
})

test('puts of an indexed key keep the default timeout of five seconds, and a longer one lets all succeed', () =>
  inVirtualTime(async (processes) => {
    const { dure, store } = processes.start()
    const rows = dure.keyspace<number>('rows', { indexes })
    addLatency(store, processes, 60)
    const { clock } = processes.runtime
    const startMs = clock.monotonicMs()
    const puts = await Promise.allSettled(range(100).map((at) => rows.put('a', at)))
    expect(clock.monotonicMs() - startMs).toBeLessThan(5_200)
    expect(puts.at(-1)).toMatchObject({ reason: { code: 'timeout', outcome: 'failed' } })
    await Promise.all(range(100).map((at) => rows.put('a', at, { timeoutMs: 60_000 })))
    expect((await rows.get('a')).value).toBe(99)
  }))

describe('a burst beyond the limit of calls in flight', () => {
  const COUNT = 3 * REQUESTS_MAX

  test('debounced adds of one key take two commits', () =>
    inVirtualTime(async (processes) => {
      const { dure, store } = processes.start()
      const latency = addLatency(store, processes, 100)
      const debounce = { key: 'document', delayMs: 60_000 }
      await Promise.all(range(COUNT).map((at) => dure.queue('titles').add(at, { debounce })))
      expect(latency.writes).toBe(2)
    }))

  const calls: Record<string, (dure: Dure, id: string) => Promise<unknown>> = {
    'debounced adds': (dure, key) => dure.queue('titles').add(1, { debounce: { key, delayMs: 60_000 } }),
    sends: (dure, id) =>
      dure
        .saga('order', async () => {})
        .get(id)
        .send('paid', 1),
  }

  test.each(Object.keys(calls))('%s for different keys wait while the store answers', (title) =>
    inVirtualTime(async ({ start, runtime }) => {
      const { dure, store } = start()
      const orders = dure.saga('order', async () => {})
      if (title === 'sends') for (const id of range(COUNT)) await orders.start(0, { id: `${id}` })
      const traffic = limitCapacity(store, runtime, { requestsPerSecond: 1_000, roundTripMs: 2 })
      await Promise.all(range(COUNT + 100).map((at) => calls[title]!(dure, `${at % COUNT}`)))
      expect(traffic.inFlightMax).toBeLessThanOrEqual(REQUESTS_MAX)
    }),
  )

  test('decisions that do not fit are never sent, and the others succeed', () =>
    inVirtualTime(async ({ start, runtime }) => {
      const { dure, store } = start()
      const streams = dure.eventStore<number, number>('sums', { initial: 0, evolve: (sum, add) => sum + add })
      Object.assign(store, { prefersSharedCalls: undefined })
      limitCapacity(store, runtime, { requestsPerSecond: 500, roundTripMs: 2 })
      const decide = (id: number) =>
        streams
          .decide(`${id}`, () => [1])
          .then(
            () => 'done',
            ({ outcome }) => outcome,
          )
      const results = await Promise.all(range(COUNT).map(decide))
      expect(results.filter((result) => result === 'done').length).toBeGreaterThan(1_000)
    }))

  test('decisions that wait for other decisions take no room', () =>
    inVirtualTime(async ({ start }) => {
      const streams = start().dure.eventStore<number, number>('sums', {
        initial: 0,
        evolve: (sum, add) => sum + add,
      })
      const decide = (id: number) =>
        streams.decide(`outer-${id}`, async () => [await streams.decide(`inner-${id}`, () => [1])])
      expect(new Set(await Promise.all(range(REQUESTS_MAX + 100).map(decide)))).toEqual(new Set([1]))
    }))
})
