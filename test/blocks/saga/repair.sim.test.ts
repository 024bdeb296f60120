import { expect, test } from 'vitest'
import { recordingLogger } from '../../../src/blocks/core/testing/recording-logger.ts'
import { undoAlways } from '../../../src/blocks/saga/testing/undo-always.ts'
import type { Claim, SagaOptions, Step, Steps } from '../../../src/entries/index.ts'
import { crashTest, type TestDure, testDure } from '../../../src/entries/testing.ts'

const MINUTE = 60_000
const DAY = 86_400_000
const once = { attempts: 1 }
const open = (): Promise<TestDure> => testDure({ logger: recordingLogger() })
const bug = (): never => {
  throw new TypeError('a bug')
}

/** A handler that fails on its first call, and then returns its key. */
function failsOnce(): (step: Step) => string {
  let calls = 0
  return ({ key }) => (calls++ === 0 ? bug() : key)
}

async function held(dure: TestDure, body: (steps: Steps) => unknown, options?: SagaOptions) {
  const saga = dure.saga('s', body, { onError: () => 'stuck', ...options })
  await saga.work()
  const run = await saga.start(null, { id: 'x', key: 'acme' })
  await dure.advance(MINUTE)
  expect(await run.state()).toMatchObject({ state: 'stuck' })
  const result = () => dure.advance(MINUTE).then(() => run.result({ waitMs: 0 }))
  return { saga, run, result }
}

test('a retry reopens parallel and nested failures, but not one that the function has handled', async () => {
  await using dure = await open()
  const [card, a, b] = [failsOnce(), failsOnce(), failsOnce()]
  const { run, result } = await held(dure, async (steps) => {
    const paid = await steps.step('card', card, once).catch(() => steps.step('invoice', () => 'invoice'))
    const all = await Promise.allSettled([
      steps.step('a', a, once),
      steps.step('outer', () => steps.step('b', b, once), once),
    ])
    return [paid, ...all.map((each) => (each.status === 'fulfilled' ? each.value : bug()))]
  })
  await run.retry()
  expect(await result()).toEqual(['invoice', 's/x/a', 's/x/b'])
})

test('an aborted step before `from` keeps its key', async () => {
  await using dure = await open()
  const keys: string[] = []
  const slow = ({ key, signal }: Step) =>
    keys.push(key) > 1 || new Promise((_, reject) => signal.addEventListener('abort', reject))
  const b = failsOnce()
  const { run, result } = await held(dure, (steps) =>
    Promise.all([steps.step('a', slow), steps.step('b', b, once)]),
  )
  await run.retry({ from: 'b' })
  expect([await result(), keys]).toEqual([
    [true, 's~1/x/b'],
    ['s/x/a', 's/x/a'],
  ])
})

test('a failed child is repeated as a new one, and `from` compensates a child first', async () => {
  await using dure = await open()
  const undone: string[] = []
  const [work, last] = [failsOnce(), failsOnce()]
  const child = dure.saga(
    'c',
    (steps) => steps.step('w', work, { ...once, undo: ({ key }) => undone.push(key) }),
    undoAlways,
  )
  await child.work()
  const { saga, run, result } = await held(dure, async (steps) => [
    await steps.call('call', child, null),
    await steps.step('last', last, once),
  ])
  await expect(child.get('x/call').restart()).rejects.toThrow('retry or restart s/x')
  await run.retry()
  await dure.advance(MINUTE)
  await run.retry({ from: 'call' })
  expect(await result()).toEqual(['c/x~2/call/w', 's~2/x/last'])
  expect(undone).toEqual(['c/x/call/w', 'c/x~1/call/w'])
  expect(await saga.purge({ key: 'acme' })).toMatchObject({ runs: 4, kept: [] })
})

test.for([
  { from: undefined, wait: (steps: Steps) => steps.receive('paid', { waitMs: 1_000 }) },
  {
    from: 'race',
    wait: async (steps: Steps) =>
      (
        await steps.race('race', {
          paid: () => steps.receive('paid'),
          late: () => steps.sleep('late', 1_000),
        })
      ).value ?? bug(),
  },
])(
  'a retry from $from gets a new deadline, and the message that arrived meanwhile',
  async ({ from, wait }) => {
    await using dure = await open()
    const { run, result } = await held(dure, wait)
    await run.send('paid', 5)
    await run.retry({ from })
    expect(await result()).toBe(5)
  },
)

test.for([false, true])(
  'a held fan-out keeps its results past every retention, and repeats only the failed job (replayed: %s)',
  async (isReplayed) => {
    await using dure = await open()
    const queue = dure.queue<number, number>('q', { keepMs: MINUTE })
    const calls: number[] = []
    await queue.work(({ data }) => (calls.push(data) === 2 ? bug() : data), once)
    const { run, result } = await held(dure, (steps) => steps.jobs('jobs', queue, [1, 2]), { keepMs: DAY })
    await dure.advance(30 * DAY)
    if (isReplayed) for await (const letter of queue.deadLetters()) expect(await letter.replay()).toBe(true)
    await dure.advance(3 * DAY)
    await run.retry()
    expect([await result(), calls]).toEqual([
      [1, 2],
      [1, 2, 2],
    ])
  },
)

test('a faulty onError holds the run, and skip gives its failed step a result', async () => {
  await using dure = await open()
  const { run, result } = await held(dure, (steps) => steps.step('a', bug, once), { onError: bug })
  expect((await run.state())?.error).toMatch(/the step a failed.*onError threw/)
  expect(await run.skip('a', 3)).toBe(true)
  expect(await result()).toBe(3)
})

test('a stuck run frees its slot, and one without the step `from` does not stop retryMany', async () => {
  await using dure = await open()
  const handlers: Record<string, (step: Step) => string> = { x: bug, y: failsOnce() }
  const { saga } = await held(dure, (steps) => steps.step(steps.id, handlers[steps.id]!, once), {
    perKey: { concurrency: 1 },
  })
  const second = await saga.start(null, { id: 'y', key: 'acme' })
  await dure.advance(MINUTE)
  await expect(saga.retryMany({ state: 'stuck', from: 'y' })).rejects.toThrow(/1 of 2 runs.*s\/x has no step/)
  await dure.advance(MINUTE)
  expect(await second.result()).toBe('s~1/y/y')
})

test('retryMany restarts failed runs, but not cancelled ones', async () => {
  await using dure = await open()
  const saga = dure.saga('s', (steps) => steps.sleep('wait', 1_000).then(bug), undoAlways)
  await saga.work()
  for (const id of ['a', 'b', 'c']) await saga.start(null, { id })
  await saga.get('a').cancel()
  await dure.advance(MINUTE)
  expect(await saga.retryMany({ state: 'undone', limit: 1 })).toBe(1)
  expect(await saga.retryMany({ state: 'undone' })).toBe(1)
  expect(await saga.get('a').state()).toMatchObject({ state: 'undone' })
})

test('an attempt that has outlived its timeout cannot confirm its step', async () => {
  await using dure = await open()
  const attempts: Step[] = []
  const hang = (step: Step) => new Promise(() => attempts.push(step))
  await held(dure, (steps) => steps.step('a', hang, { ...once, timeoutMs: 10 }))
  await expect(dure.transact((tx) => tx.confirm(attempts[0]!))).rejects.toMatchObject({ code: 'lease-lost' })
})

test('messages of transactions meet a deadline without a worker, and wait for room in the inbox', async () => {
  await using dure = await open()
  const saga = dure.saga('s', async (steps) => [
    (await steps.receive<string>('a', { waitMs: MINUTE })).length,
    (await steps.receive<string>('b')).length,
  ])
  const first = await saga.work()
  const run = await saga.start(null, { id: 'x' })
  await dure.advance(1_000)
  await first.close()
  for (const name of ['a', 'b']) await dure.transact((tx) => run.send(name, name.repeat(600_000), { tx }))
  await dure.advance(DAY)
  await saga.work()
  await dure.advance(MINUTE)
  expect(await run.result({ waitMs: 0 })).toEqual([600_000, 600_000])
})

test('confirmed effects happen once, wherever a repair crashes', () =>
  crashTest({
    setup: () => ({ fixes: 0 }),
    async app(dure, code) {
      const effects = dure.keyspace<number>('effects')
      const add = (name: string, change: number) => (claim: Claim) =>
        dure.transact(async (tx) => {
          tx.put(effects, name, Math.max(0, ((await tx.get(effects, name)).value ?? 0) + change))
          tx.confirm(claim, { result: name })
        })
      const queue = dure.queue<string>('q')
      await queue.work((job) => (job.data === 'b' && code.fixes < 1 ? bug() : add(job.data, 1)(job)), {
        attempts: 3,
      })
      const body = async (steps: Steps) => {
        const results = await steps.jobs('jobs', queue, ['a', 'b'])
        results.push(await steps.step('c', add('c', 1), { undo: add('c', -1) }))
        await steps.step('last', () => code.fixes === 2 || bug(), {
          onError: () => (code.fixes === 2 ? 'retry' : 'fail'),
        })
        return results
      }
      await dure.saga('s', body, { onError: () => 'stuck' }).work()
    },
    async run(dure, code) {
      const run = await dure.saga('s', bug).start(null, { id: 'x' })
      for (const from of [undefined, 'c']) {
        await expect(run.result({ waitMs: 2 * MINUTE })).rejects.toThrow('it is stuck')
        code.fixes++
        await run.retry({ from })
      }
      expect(await run.result()).toEqual(['a', 'b', 'c'])
    },
    async check(dure) {
      for (const name of ['a', 'b', 'c']) expect((await dure.keyspace('effects').get(name)).value).toBe(1)
    },
  }))

test.for(['step', 'call', 'jobs'] as const)(
  'a retry repeats each parallel %s that has failed by then, once',
  async (kind) => {
    await using dure = await open()
    let calls = 0
    let isFixed = false
    const work = (n: number) => {
      calls++
      return isFixed ? n : bug()
    }
    const child = dure.saga(
      'child',
      (steps, n: number) => steps.sleep('wait', n * 1_000).then(() => work(n)),
      undoAlways,
    )
    const queue = dure.queue<number, number>('q')
    await child.work()
    await queue.work(({ data }) => work(data), once)
    const { run, result } = await held(dure, async (steps) => {
      const branches = [1, 2, 3].map(async (n) => {
        if (kind === 'call') return steps.call(`${n}`, child, n)
        if (kind === 'jobs') return (await steps.jobs(`${n}`, queue, [n], { delayMs: n * 1_000 }))[0]
        await steps.sleep(`wait ${n}`, n * 1_000)
        return steps.step(`${n}`, () => work(n), once)
      })
      if (kind === 'step') await Promise.allSettled(branches)
      return Promise.all(branches)
    })
    await run.retry()
    await dure.advance(MINUTE)
    expect(await run.state()).toMatchObject({ state: 'stuck' })
    expect(calls).toBeLessThanOrEqual(6)
    isFixed = true
    await run.retry()
    expect(await result()).toEqual([1, 2, 3])
  },
)

test.for([false, true])(
  'a run whose catch block ran a step is retried only with `from` (replayEachStep: %s)',
  async (replayEachStep) => {
    await using dure = await open()
    const parse = failsOnce()
    const rejected = new Error('rejected')
    const body = async (steps: Steps) => {
      try {
        await steps.step('parse', parse, once)
      } catch (error) {
        await steps.step('notify', () => {})
        throw error
      }
      throw rejected
    }
    const saga = dure.saga('s', body, { onError: (error) => (error === rejected ? 'undo' : 'stuck') })
    await saga.work({ replayEachStep })
    const run = await saga.start(null, { id: 'x' })
    await dure.advance(MINUTE)
    await expect(run.retry()).rejects.toThrow(/ran notify after that failure/)
    expect(await run.retry({ from: 'notify' })).toBe(true)
    await dure.advance(MINUTE)
    expect(await run.state()).toMatchObject({ state: 'undone', error: 'rejected' })
  },
)

test.for([
  { state: 'done', options: {} },
  { state: 'stuck', options: { undo: () => {} } },
])(
  '`from` needs a replay of the faulty results only to reach an undo: $state',
  async ({ state, options }) => {
    await using dure = await open()
    const child = dure.saga('child', () => {})
    const queue = dure.queue<number>('q')
    await child.work()
    await queue.work(() => {})
    let format = 1
    const publish = failsOnce()
    const { run } = await held(dure, async (steps) => {
      if ((await steps.step('split', () => format)) !== format) bug()
      await steps.jobs('embed', queue, [1], options)
      await steps.call('index', child, null)
      await steps.step('publish', publish, once)
    })
    format = 2
    await run.retry({ from: 'split' })
    await dure.advance(MINUTE / 2)
    expect(await run.state()).toMatchObject({ state })
    expect(await child.get('x/index').state()).toMatchObject({ state: 'undone' })
  },
)

test('a cancellation in a transaction does not reach a later restart', async () => {
  await using dure = await open()
  const step = failsOnce()
  const saga = dure.saga('s', (steps) => steps.step('a', step, once), undoAlways)
  const worker = await saga.work()
  const run = await saga.start(null, { id: 'x' })
  await expect(run.result()).rejects.toMatchObject({ code: 'undone' })
  await worker.close()
  await dure.transact((tx) => run.cancel('too late', { tx }))
  await run.restart()
  await saga.work()
  expect(await run.result()).toBe('s/x/a')
})

test.for([
  { first: 'fails after its effect', heldMs: DAY / 2, effects: 1 },
  { first: 'fails after its effect', heldMs: 31 * DAY, effects: 2 },
  { first: 'is aborted after its effect', heldMs: 31 * DAY, effects: 2 },
  { first: 'fails at once', heldMs: 3 * DAY, effects: 1 },
])(
  'a retry warns only if it can repeat an effect: $first, held for $heldMs ms',
  async ({ first, heldMs, effects }) => {
    const logger = recordingLogger()
    await using dure = await testDure({ logger })
    let isFixed = false
    let count = 0
    const pay = async ({ key, signal }: Step) => {
      if (isFixed || first !== 'fails at once') await dure.transact(() => ++count, { idempotencyKey: key })
      if (!isFixed && first.includes('aborted'))
        await new Promise((end) => signal.addEventListener('abort', end))
      return isFixed || bug()
    }
    const { run, result } = await held(dure, (steps) =>
      Promise.all([
        steps.step('pay', pay, { ...once, undo: () => {} }),
        steps.sleep('pause', 1_000).then(() => steps.step('other', () => isFixed || bug(), once)),
      ]),
    )
    expect((await run.state())!.error!.includes('a retry may repeat the effect of pay')).toBe(count > 0)
    await dure.advance(heldMs)
    isFixed = true
    await run.retry()
    await result()
    expect(count).toBe(effects)
    expect(logger.events().filter((event) => event === 'key-expired')).toHaveLength(effects - 1)
  },
)

class Rejected extends Error {}
const isRejected = (error: unknown): boolean =>
  error instanceof Rejected ||
  (error instanceof Error && (error.name === Rejected.name || isRejected(error.cause)))

test.for(['function', 'step', 'job', 'child'] as const)(
  'the onError of the guide recognizes an error of a %s',
  async (origin) => {
    await using dure = await open()
    const fail = (isBug: boolean) => (isBug ? bug() : Promise.reject(new Rejected('empty')))
    const queue = dure.queue<boolean>('q')
    const step = (steps: Steps, isBug: boolean) => steps.step('a', () => fail(isBug), once)
    const child = dure.saga('c', step, undoAlways)
    const bodies: Record<typeof origin, (steps: Steps, isBug: boolean) => unknown> = {
      function: (_, isBug) => fail(isBug),
      step,
      job: (steps, isBug) => steps.jobs('a', queue, [isBug]),
      child: (steps, isBug) => steps.call('a', child, isBug),
    }
    const saga = dure.saga('s', bodies[origin], {
      onError: (error) => (isRejected(error) ? 'undo' : 'stuck'),
    })
    await Promise.all([saga.work(), child.work(), queue.work(({ data }) => fail(data), once)])
    const runs = [await saga.start(false, { id: 'rejected' }), await saga.start(true, { id: 'bug' })]
    await dure.advance(MINUTE)
    expect(await Promise.all(runs.map((run) => run.state()))).toMatchObject([
      { state: 'undone', error: expect.not.stringContaining('Rejected') },
      { state: 'stuck' },
    ])
  },
)

const causeOf = (error: unknown): Error => (error as Error).cause as Error
const hasClass = (error: unknown): boolean => error instanceof Rejected

test.for([
  { warns: true, onError: (error: unknown) => (error instanceof Rejected ? 'undo' : 'stuck') },
  { warns: true, onError: (error: unknown) => (hasClass(error) ? 'undo' : 'stuck') },
  { warns: false, onError: () => 'stuck' as const },
  { warns: false, onError: (error: unknown) => (isRejected(error) ? 'stuck' : 'undo') },
  { warns: false, onError: (error: unknown) => (structuredClone(causeOf(error)).message ? 'stuck' : 'undo') },
  { warns: false, onError: (error: unknown) => (Object.freeze(causeOf(error)).name ? 'stuck' : 'undo') },
] as const)(
  'an onError that ignores the name of a stored error is warned of its lost class: $warns',
  async ({ warns, onError }) => {
    const logger = recordingLogger()
    await using dure = await testDure({ logger })
    await held(dure, (steps) => steps.step('a', () => Promise.reject(new Rejected('empty')), once), {
      onError,
    })
    expect(logger.events().includes('type-changed')).toBe(warns)
  },
)

test('a failing undo keeps its idempotency key and its time through a day without a worker', async () => {
  await using dure = await open()
  let refunds = 0
  const undo = ({ undoKey }: Step) => dure.transact(() => ++refunds, { idempotencyKey: undoKey }).then(bug)
  const saga = dure.saga('s', (steps) => steps.step('pay', bug, { ...once, undo }), undoAlways)
  const worker = await saga.work()
  const run = await saga.start(null, { id: 'x' })
  await dure.advance(MINUTE)
  await worker.close()
  await dure.advance(DAY - 20 * MINUTE)
  await saga.work()
  await dure.advance(13 * MINUTE)
  expect(await run.state()).toMatchObject({ state: 'stuck', isRetrying: true })
  await dure.advance(DAY)
  expect([(await run.state())?.state, refunds]).toEqual(['stuck', 1])
  expect(await run.state()).not.toHaveProperty('isRetrying')
})
