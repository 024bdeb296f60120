import { expect } from 'vitest'
import { Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { type Depot, defineDepot, LABELS, OUTAGE_OPTIONS } from './depot.ts'
import { all } from './finish-shop.ts'
import { HOUR_MS, WRITTEN_AT_MS } from './shop.ts'

/** The result of each run, followed by the effects that today's code causes for it, in their order. */
type Outcomes = Readonly<Record<string, readonly [result: string, ...effects: string[]]>>

/** The runs of `delivery` that end five minutes after the data was written. */
const EARLY: Outcomes = {
  slept: ['unload done', 'delivery/slept/unload'],
  awake: ['unload done, went'],

  'paid-in-time': ['in cash, receipt done', 'delivery/paid-in-time/receipt'],
  'paid-too-late': ['return done', 'delivery/paid-too-late/return'],
  'paid-today': ['by card, receipt done', 'delivery/paid-today/receipt'],
  replying: ['yes in round 2', 'delivery/replying/remind 1'],
  signing: ['ann and bob'],
  withdrawing: ['withdrawn, after ann'],
  withdrawn: ['withdrawn, after ann'],
  parallel: ['quick done, slow done', 'delivery/parallel/after quick done'],

  unpatched: ['not checked, went'],
  patched: ['check done, went'],
  retrying: ['load done, failing done', 'delivery/retrying/failing'],
  unsubscribed: ['unsubscribed'],
  held: ['load done, failing done', 'delivery/held/failing'],
  'cleaned-up': [
    'failing done',
    'undo delivery/cleaned-up/failing: undefined',
    'undo delivery/cleaned-up/pay: pay done',
    'delivery~1/cleaned-up/pay',
    'delivery~1/cleaned-up/failing',
  ],
  // `notify` has no undo and keeps its key. `fee` was confirmed, and does not run again.
  refused: [
    'fee of delivery/refused/fee, went',
    'delivery#1/refused/load',
    'delivery/refused/notify',
    'delivery#1/refused/customs',
  ],
  restarted: ['fee of delivery/restarted/fee, went'],
  cancelled: ['undone', 'undo delivery/cancelled/load: load done'],
  stopped: ['stopped'],

  'scan-held': ['scan-held intact scanned, scan-held torn scanned', 'scan scan-held torn'],
  'scan-caught': ['step-failed'],
  'scan-undone': [
    'scan-undone intact scanned, scan-undone torn scanned',
    'scan scan-undone intact',
    'scan scan-undone torn',
  ],
  'scan-settled': ['fulfilled, rejected, went', 'scan scan-settled torn'],
}

/** The runs of `delivery` that end an hour later. */
const LATE: Outcomes = {
  sleeping: ['unload done', 'delivery/sleeping/unload'],
  'never-paid': ['return done', 'delivery/never-paid/return'],
  auction: [
    'ann in round 1, bob in round 2, carol in round 3, dave in round 4',
    'delivery/auction/accept 3',
    'delivery/auction/accept 4',
  ],
  silent: ['no reply', 'delivery/silent/remind 1', 'delivery/silent/remind 2'],
  branches: ['first done, second done, third done', 'delivery/branches/second', 'delivery/branches/third'],
}

/** The runs of `courier`, which were in the memory of the worker that was killed. */
const IN_MEMORY: Outcomes = {
  sleeping: ['unload done', 'courier/sleeping/unload'],
  racing: ['return done', 'courier/racing/return'],
  receiving: ['not-acquired'],
  retrying: ['failing done', 'courier/retrying/failing'],
}

/**
 * Finishes the work that `writeDepot` left. The wall clock starts five minutes after the data was written, and then jumps by
 * an hour. The caller closes the returned client, which closes `store`.
 */
export async function finishDepot(store: KeyValueStore): Promise<Dure> {
  let shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const dure = new Dure(store, {
    ...nodeTime,
    clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs },
  })
  const [deliveries, couriers]: [string[], string[]] = [[], []]
  const depot = defineDepot(dure, (name) => (name.includes('courier/') ? couriers : deliveries).push(name))
  const { delivery } = depot
  await Promise.all([
    finishOutages(depot),
    finishChores(depot),
    finishRoutes(depot),
    finishRunsInMemory(depot, couriers),
    finishEarlyRuns(depot, deliveries),
  ])

  shiftMs += HOUR_MS
  await using _ = await delivery.work()
  await expectOutcomes(delivery, LATE, deliveries)
  const outcomes = { ...EARLY, ...LATE }
  expect((await all(delivery.list())).map(({ id }) => id).sort()).toEqual(Object.keys(outcomes).sort())
  expect(deliveries.toSorted()).toEqual(
    Object.values(outcomes)
      .flatMap(([, ...effects]) => effects)
      .sort(),
  )
  return dure
}

async function expectOutcomes(saga: Depot['delivery'], outcomes: Outcomes, effects: readonly string[]) {
  const found = await Promise.all(
    Object.keys(outcomes).map(async (id) => {
      const result = await saga
        .get(id)
        .result({ waitMs })
        .catch((error) => error.code)
      return [id, [result, ...effects.filter((name) => name.split(/[/ ]/).includes(id))]]
    }),
  )
  expect(Object.fromEntries(found)).toEqual(outcomes)
}

async function finishEarlyRuns({ delivery, scans, scan }: Depot, effects: readonly string[]): Promise<void> {
  const run = (id: string) => delivery.get(id)
  const idsIn = async (state: 'stuck' | 'undone' | 'stopped') =>
    (await all(delivery.list({ state }))).map(({ id }) => id)
  expect([await idsIn('stuck'), await idsIn('undone'), await idsIn('stopped')]).toEqual([
    ['cleaned-up', 'held', 'retrying', 'scan-held', 'unsubscribed'],
    ['refused', 'scan-undone'],
    ['stopped'],
  ])
  expect(await delivery.checkReplay()).toMatchObject({ affected: 0, problems: [] })
  const letters = (await all(scans.deadLetters())).sort((a, b) => a.data.localeCompare(b.data))
  expect(letters.map(({ data, name, attempts }) => [data, name, attempts])).toEqual(
    ['caught', 'held', 'settled', 'undone'].map((id) => [`scan-${id} torn`, 'barcode', 1]),
  )

  // This payment is sent after its deadline, but before a worker has seen that the deadline has passed.
  await run('paid-too-late').send('paid', 'by cheque')
  await run('replying').send('reply', 'yes')
  await using _runs = await delivery.work()
  await using _scans = await scan()
  await run('paid-today').send('paid', 'by card')
  await run('auction').send('bid', 'dave')
  await run('signing').send('witness', 'bob')

  await expect(run('cleaned-up').retry()).rejects.toMatchObject({ code: 'invalid' })
  expect([await run('stopped').cancel(), await run('stopped').restart()]).toEqual([false, false])
  expect([
    await run('held').retry(),
    await run('cleaned-up').retry({ from: 'pay' }),
    await run('refused').restart(),
    await run('cancelled').cancel(),
    await run('scan-held').retry(),
    await run('scan-undone').restart(),
    await letters[2]!.replay(),
  ]).toEqual(Array(7).fill(true))
  const waiting = ['awake', 'withdrawing', 'withdrawn', 'parallel', 'unpatched', 'patched', 'scan-settled']
  for (const id of [...waiting, 'refused', 'restarted']) await run(id).send('go', 'went')

  await eventually(() => effects.includes('scan scan-settled torn')).toEqual(true)
  await expectOutcomes(delivery, EARLY, effects)
  expect(await run('paid-too-late').state()).toMatchObject({ unreceived: [{ name: 'paid' }] })
  await eventually(() => all(scans.deadLetters())).toMatchObject([{ data: 'scan-caught torn' }])
  for (const [id, waitsFor] of Object.entries({
    sleeping: ['wait'],
    'never-paid': ['deadline', 'paid'],
    auction: ['bid 5', 'deadline'],
    silent: ['pause 2', 'reply 2'],
    branches: ['long'],
  }))
    await eventually(async () => {
      const state = await run(id).state()
      return [id, state?.state, state?.waitsFor.toSorted()]
    }).toEqual([id, 'waiting', waitsFor])
}

async function finishRunsInMemory({ courier }: Depot, effects: readonly string[]): Promise<void> {
  await using _ = await courier.work()
  await expectOutcomes(courier, IN_MEMORY, effects)
  expect(await courier.get('parallel').result({ waitMs })).toBe('hanging done, failing done, quick done')
  // These steps run in parallel, so their effects have no order.
  expect(effects.filter((name) => name.includes('/parallel/')).sort()).toEqual([
    'courier/parallel/failing',
    'courier/parallel/hanging',
  ])
}

/** Each job and event has failed twice. Only the four failures before the breaker opened count as attempts. */
async function finishOutages({ labels, stickers, departures }: Depot): Promise<void> {
  const calls: { readonly data: string; readonly attempt: number }[] = []
  const handle = ({ data, attempt }: (typeof calls)[number]) => String(calls.push({ data, attempt }))
  const expectCalls = (name: string, attempts: readonly number[]) => {
    const made = calls.splice(0)
    expect([made.map(({ data }) => data).sort(), made.map(({ attempt }) => attempt).sort()], name).toEqual([
      LABELS,
      attempts,
    ])
  }
  for (const [name, queue] of Object.entries({ labels, stickers })) {
    await using _ = await queue.work(handle, OUTAGE_OPTIONS)
    await eventually(() => queue.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
    expectCalls(name, [1, 1, 2, 2, 2, 2])
  }
  await using _ = await departures.subscribe('board', handle, OUTAGE_OPTIONS)
  await eventually(() => departures.groups()).toMatchObject([{ name: 'board', events: 0, deadLetters: 0 }])
  // The attempt counts of events do not survive a crash.
  expectCalls('departures', [1, 1, 1, 1, 1, 1])
}

async function finishChores({ chores }: Depot): Promise<void> {
  expect(await chores.add('mop', { uniqueKey: 'floor' })).toMatchObject({ isDuplicate: true })
  const calls: unknown[][] = []
  {
    // The options of the jobs replace those of the worker.
    await using _ = await chores.work(
      ({ name, data, attempt, isLastAttempt }) => {
        calls.push([name, data, attempt, isLastAttempt])
        if (!isLastAttempt) throw new Error('not yet')
        return 'done'
      },
      { attempts: 9, backoffMs: HOUR_MS },
    )
    await eventually(() => chores.count()).toMatchObject({ waiting: 0, delayed: 0, running: 0, failed: 0 })
  }
  expect(calls.sort()).toEqual([
    ['clean', 'sweep', 1, true],
    ['count', undefined, 1, false],
    ['count', undefined, 2, true],
  ])
  expect(await chores.add('mop', { uniqueKey: 'floor' })).toMatchObject({ isDuplicate: false })
}

async function finishRoutes({ routes }: Depot): Promise<void> {
  const extend = (route: string) => routes.decide(route, () => [{ type: 'added', stop: 'depot' }])
  expect([await extend('north'), await extend('south')]).toEqual([['port', 'depot'], ['depot']])
}
