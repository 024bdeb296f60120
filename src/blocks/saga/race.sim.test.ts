import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Dure } from '../../app/dure.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { inVirtualTime, type Processes, slowSchema } from '../core/testing/in-virtual-time.ts'
import { recordingLogger } from '../core/testing/recording-logger.ts'
import type { Steps } from './steps.ts'
import { rowKey } from './storage/saga-rows.ts'

type Body = (steps: Steps, processes: Processes, dure: Dure) => unknown
type Sends = readonly (readonly [atMs: number, name: string, data?: unknown])[]

/** Runs a saga and sends it messages. With `hasOutage`, no worker runs from 0.5 s to 10 s. */
async function resultOf(
  body: Body,
  sends: Sends,
  hasOutage: boolean,
  replayEachStep = false,
): Promise<unknown> {
  let result: unknown
  await inVirtualTime(async (processes) => {
    const { start, sleep } = processes
    const { dure } = start()
    const saga = dure.saga('bill', (steps) => body(steps, processes, dure))
    const first = await saga.work({ replayEachStep })
    const run = await saga.start(undefined, { id: 'b-1' })
    const sending = sends.map(([atMs, name, data]) => sleep(atMs).then(() => run.send(name, data)))
    // Ignore failed sends, because the saga may end before all messages are sent.
    const sent = Promise.allSettled(sending)
    await sleep(500)
    if (hasOutage) await first[Symbol.asyncDispose]()
    await Promise.all([sent, hasOutage && sleep(9_500)])
    await using _second = await saga.work({ replayEachStep })
    result = await run.result({ waitMs: 150_000 })
  })
  return result
}

const winner = async (race: Promise<{ readonly name: string }>) => (await race).name
const against = (steps: Steps, paid: () => unknown) =>
  winner(steps.race('answer', { late: () => steps.sleep('deadline', 6_000), paid }))
const leftOver = (steps: Steps, sentAs: string) =>
  steps.receive(`left ${sentAs}`, { sentAs, waitMs: 3_000 }).catch((error) => error.code)

const simple: Body = async (steps) => [
  await against(steps, () => steps.receive('payment')),
  await leftOver(steps, 'payment'),
]
const withStep =
  (workMs: number): Body =>
  async (steps, { sleep }) => [
    await against(steps, async () => {
      await steps.receive('payment')
      await steps.step('book', () => sleep(workMs), { undo() {} })
      await steps.sleep('settle', 500)
    }),
    await leftOver(steps, 'payment'),
  ]
const ownDeadline: Body = async (steps) => [
  await steps.receive('payment', { waitMs: 6_000 }).catch((error) => error.code),
  await leftOver(steps, 'payment'),
]
const nested: Body = async (steps) => {
  const { name, value } = await steps.race('outer', {
    late: () => steps.sleep('deadline', 6_000),
    answered: () =>
      winner(steps.race('inner', { no: () => steps.receive('no'), yes: () => steps.receive('yes') })),
  })
  return [name, value ?? null, await leftOver(steps, 'no')]
}
const sharedDeadline: Body = async (steps, { sleep }) => {
  const deadline = steps.sleep('deadline', 6_000)
  const bids: unknown[] = []
  for (let i = 0; ; i++) {
    const { name, value } = await steps.race(`round ${i}`, {
      closed: () => deadline,
      bid: () => steps.receive(`bid ${i}`, { sentAs: 'bid' }),
    })
    if (name === 'closed') return bids
    bids.push(await steps.step(`note ${i}`, () => sleep(10).then(() => value)))
  }
}
const loop: Body = async (steps) => {
  const got: string[] = []
  for (let i = 0; got.length < 3; i++) {
    const receive = (sentAs: string) => () => steps.receive(`${sentAs} ${i}`, { sentAs })
    got.push(await winner(steps.race(`turn ${i}`, { add: receive('add'), remove: receive('remove') })))
  }
  return got
}
const twoMessages: Body = async (steps) => [
  await against(steps, () => Promise.all([steps.receive('a'), steps.receive('b')])),
  await leftOver(steps, 'a'),
  await steps.receive('once more', { sentAs: 'a', waitMs: 0 }).catch((error) => error.code),
]
const timeout: Body = (steps) =>
  against(steps, () => steps.receive('payment', { waitMs: 3_000 })).catch((error) => error.code)

const scenarios: readonly (readonly [string, Body, Sends, unknown])[] = [
  ['a payment before the deadline wins', simple, [[1_000, 'payment', 40]], ['paid', 'not-acquired']],
  ['a payment after the deadline loses, and is not consumed', simple, [[7_000, 'payment', 40]], ['late', 40]],
  [
    'a branch gets the time that was left for its steps',
    withStep(2_000),
    [[1_000, 'payment', 40]],
    ['paid', 'not-acquired'],
  ],
  [
    'a branch whose step is too slow returns its message',
    withStep(8_000),
    [[1_000, 'payment', 40]],
    ['late', 40],
  ],
  [
    'a message meets the deadline of its receive',
    ownDeadline,
    [[1_000, 'payment', 40]],
    [40, 'not-acquired'],
  ],
  [
    'a message misses the deadline of its receive',
    ownDeadline,
    [[7_000, 'payment', 40]],
    ['not-acquired', 40],
  ],
  [
    'nested races share one order',
    nested,
    [
      [1_000, 'yes'],
      [2_000, 'no', 1],
    ],
    ['answered', 'yes', 1],
  ],
  [
    'races share a deadline',
    sharedDeadline,
    [
      [1_000, 'bid', 1],
      [2_000, 'bid', 2],
      [7_000, 'bid', 3],
    ],
    [1, 2],
  ],
  [
    'a loop gets each message in order',
    loop,
    [
      [1_000, 'remove'],
      [1_001, 'add'],
      [1_002, 'remove'],
    ],
    ['remove', 'add', 'remove'],
  ],
  ['a returned message is received once', twoMessages, [[1_000, 'a', 1]], ['late', 1, 'not-acquired']],
  ['the timeout of a receive ends its branch', timeout, [[4_000, 'payment']], 'not-acquired'],
]

test.for(scenarios)(
  'a race has the same result with and without a worker outage: %s',
  async ([, body, sends, expected]) => {
    expect(await resultOf(body, sends, false)).toEqual(expected)
    expect(await resultOf(body, sends, true)).toEqual(expected)
    expect(await resultOf(body, sends, true, true)).toEqual(expected)
  },
)

const awaitingBranches: Readonly<Record<string, Body>> = {
  'an asynchronous schema': (steps, { sleep }) => steps.receive('payment', { schema: slowSchema(sleep) }),
  'a lock': async (steps, { sleep }, dure) => {
    await steps.receive('payment')
    await dure.lock('free', () => sleep(5).then(() => steps.step('book', () => sleep(20))))
  },
  'a promise after the message': (steps, { sleep }) => steps.receive('payment').then(() => sleep(300)),
  'a promise before the message': (steps, { sleep }) => sleep(300).then(() => steps.receive('payment')),
  'a promise in a nested race': (steps, { sleep }) =>
    steps.race('inner', {
      no: () => steps.receive('no'),
      yes: () => steps.receive('payment').then(() => sleep(300)),
    }),
}

test.for(Object.keys(awaitingBranches))(
  'a branch that awaits %s wins or loses by the arrival time of its message',
  async (name) => {
    const body: Body = (steps, ...rest) => against(steps, () => awaitingBranches[name]!(steps, ...rest))
    for (const [hasOutage, replayEachStep] of [
      [false, false],
      [true, false],
      [true, true],
    ] as const) {
      expect(await resultOf(body, [[1_000, 'payment']], hasOutage, replayEachStep)).toBe('paid')
      expect(await resultOf(body, [[7_000, 'payment']], hasOutage, replayEachStep)).toBe('late')
    }
  },
)

test('a receive step that began before the race is timed by its message, however slow its schema is', async () => {
  const body: Body = (steps, { sleep }) => {
    const payment = steps.receive('payment', { schema: slowSchema(sleep) })
    return against(steps, () => payment)
  }
  expect(await resultOf(body, [[1_000, 'payment']], true)).toBe('paid')
})

test.for([false, true])('a branch that hangs loses (outage: %s)', async (hasOutage) => {
  const hang = () => new Promise(() => {})
  for (const branch of [hang, (steps: Steps) => steps.receive('payment').then(hang)]) {
    const body: Body = (steps) => against(steps, () => branch(steps))
    expect(await resultOf(body, [[3_000, 'payment']], hasOutage)).toBe('late')
  }
})

test('a losing branch that awaits a promise is replayed as far as its last compensation', async () => {
  const body: Body = async (steps, { sleep }) => {
    const name = await against(steps, async () => {
      await steps.receive('payment', { schema: slowSchema(sleep) })
      await sleep(300)
      await steps.step('book', () => 1, { undo() {} })
      await steps.receive('never')
    })
    await steps.sleep('suspended', 61_000)
    return name
  }
  expect(await resultOf(body, [[1_000, 'payment']], false)).toBe('late')
})

test('a race is not decided late for a branch that awaits a promise, or an earlier step', async () => {
  const body: Body = async (steps, { runtime, sleep }) => {
    const deadline = steps.sleep('deadline', 60_000)
    const beganMs = await steps.step('began', () => runtime.clock.wallMs())
    await steps.race('first', {
      late: async () => void (await deadline),
      paid: () => steps.receive('payment').then(() => sleep(100)),
    })
    return (await steps.step('ended', () => runtime.clock.wallMs())) - beganMs
  }
  expect(await resultOf(body, [[1_000, 'payment']], false)).toBeLessThan(1_500)
})

test('cancelling a saga that waits in a race logs nothing', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const logger = recordingLogger()
    const saga = start({ logger }).dure.saga('bill', (steps) =>
      against(steps, () => steps.receive('payment')),
    )
    await using _working = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(2_000)
    await run.cancel('no time')
    await expect(run.result()).rejects.toMatchObject({ code: 'undone' })
    expect(logger.entries).toEqual([])
  }))

test('branches of sleeps and steps end in the order of their total durations, whenever a worker runs', () =>
  fc.assert(
    fc.property(
      fc.uniqueArray(fc.array(fc.integer({ min: 1, max: 3 }), { minLength: 1, maxLength: 3 }), {
        minLength: 2,
        maxLength: 3,
        selector: sum,
      }),
      fc.boolean(),
      async (branches, hasOutage) => {
        const body: Body = (steps, { sleep }) => {
          const run = (seconds: readonly number[], at: number) => async () => {
            for (const [i, each] of seconds.entries()) {
              await (i % 2 === 0
                ? steps.sleep(`${at} ${i}`, each * 1_000)
                : steps.step(`${at} ${i}`, () => sleep(each * 1_000)))
            }
          }
          return winner(
            steps.race('race', Object.fromEntries(branches.map((seconds, at) => [at, run(seconds, at)]))),
          )
        }
        const totals = branches.map(sum)
        expect(await resultOf(body, [], hasOutage)).toBe(`${totals.indexOf(Math.min(...totals))}`)
      },
    ),
    { seed: 1, numRuns: 25 },
  ))

function sum(numbers: readonly number[]): number {
  return numbers.reduce((left, right) => left + right)
}

test.for([
  [2_000, 'paid'],
  [8_000, 'late'],
] as const)(
  'a child saga of %i ms wins or loses a race by the time at which it ended',
  ([childMs, expected]) =>
    inVirtualTime(async ({ start, sleep }) => {
      const { dure } = start()
      const child = dure.saga('child', (steps) => steps.sleep('work', childMs))
      const parent = dure.saga('parent', (steps) =>
        against(steps, () => steps.call('child', child, undefined)),
      )
      await using _children = await child.work()
      const first = await parent.work()
      const run = await parent.start(undefined, { id: 'a' })
      await sleep(500)
      await first[Symbol.asyncDispose]()
      await sleep(10_000)
      await using _second = await parent.work()
      expect(await run.result()).toBe(expected)
    }),
)

test('a message that was stored without a time meets the deadline', () =>
  inVirtualTime(async ({ start, sleep }) => {
    const { dure } = start()
    const saga = dure.saga('bill', (steps) => against(steps, () => steps.receive('payment')))
    const first = await saga.work()
    const run = await saga.start(undefined, { id: 'a' })
    await sleep(500)
    await first[Symbol.asyncDispose]()
    await run.send('payment')
    const key = rowKey('bill', 'in', 'a')
    const value = utf8(text((await dure.store.get(key)).value!).replace(/,"sentAt":\d+/, ''))
    await dure.store.commit({ operations: [{ kind: 'put', key, value }] })
    await sleep(10_000)
    await using _second = await saga.work()
    expect(await run.result()).toBe('paid')
  }))

test('a deadline ends a branch that polls, on time', async () => {
  const body: Body = async (steps, { runtime }) => {
    const beganMs = await steps.step('began', () => runtime.clock.wallMs())
    await against(steps, async () => {
      for (let i = 0; ; i++) await steps.sleep(`poll ${i}`, 250)
    })
    return runtime.clock.wallMs() - beganMs
  }
  expect(await resultOf(body, [], false)).toBeLessThan(6_300)
})
