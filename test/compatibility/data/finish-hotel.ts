import { expect } from 'vitest'
import { Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { all } from './finish-shop.ts'
import { defineHotel, ENDED_MS, type Hotel } from './hotel.ts'
import { HOUR_MS, WRITTEN_AT_MS } from './shop.ts'

/** Finishes the work that `writeHotel` left, five minutes later. The caller closes the returned client, which closes `store`. */
export async function finishHotel(store: KeyValueStore): Promise<Dure> {
  const shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const dure = new Dure(store, {
    ...nodeTime,
    clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs },
  })
  const effects: string[] = []
  const hotel = defineHotel(dure, (name) => effects.push(name))
  await Promise.all([
    finishLoops(hotel),
    abandonChildren(hotel),
    finishRetries(hotel),
    finishHistory(hotel),
    checkTags(hotel),
    finishMovedGroups(hotel),
  ])
  expect(effects.toSorted()).toEqual([
    // Only the step that `repeat` named has a new key.
    'arrival#1/restarted/deposit',
    'arrival/restarted/greet',
    'arrival/retrying/deposit',
    'tab/crashed/charge 1',
    'tab/deferred/charge 3',
    ...[2, 3, 4, 5].map((number) => `tab/unread/charge ${number}`),
    'undo taxi/cancel/taxi/order',
  ])
  return dure
}

async function finishLoops({ tab }: Hotel): Promise<void> {
  /** Repeats a question of the release. It has no value, so a lost question or key cannot produce the expected total. */
  const askAgain = (id: string, name: string, idempotencyKey: string) =>
    tab
      .get(id)
      .ask(name, undefined, { idempotencyKey, waitMs })
      .catch((error) => error.code)
  expect(await tab.checkReplay()).toMatchObject({ affected: 0, problems: [] })
  expect(await tab.get('answered').state()).toMatchObject({ progress: { total: 1 } })
  expect(await askAgain('answered', 'add', 'first')).toBe(1)

  await using _ = await tab.work()
  expect([
    await askAgain('unread', 'add', 'second'),
    await askAgain('unread', 'add', 'last'),
    await askAgain('unread', 'add', 'invalid'),
    await askAgain('crashed', 'add', 'first'),
    await tab.get('deferred').ask('add', 2, { waitMs }),
  ]).toEqual([11, 11_111, 'invalid', 5, 3])
  for (const [id, total] of Object.entries({
    idle: 1,
    answered: 1,
    unread: 11_111,
    deferred: 3,
    crashed: 5,
  })) {
    if (id !== 'idle') await tab.get(id).send('close')
    expect(await tab.get(id).result({ waitMs }), id).toBe(total)
    expect(await tab.get(id).state(), id).toMatchObject({ progress: { total } })
  }
  expect(await askAgain('deferred', 'bill', 'bill')).toBe(3)
  expect(await tab.get('stopped').stop('the guest has left')).toBe(true)
  expect(await askAgain('stopped', 'bill', 'bill')).toBe('stopped')
}

async function abandonChildren({ departure, taxi }: Hotel): Promise<void> {
  await using _parents = await departure.work()
  await using _children = await taxi.work()
  for (const [id, code] of Object.entries({ stop: 'stopped', cancel: 'undone' })) {
    await departure.get(id).send('walk')
    expect(await departure.get(id).result({ waitMs })).toBe('walked')
    await expect(taxi.get(`${id}/taxi`).result({ waitMs })).rejects.toMatchObject({ code })
  }
}

async function finishRetries({ arrival, alarms }: Hotel): Promise<void> {
  await using _arrivals = await arrival.work()
  for (const id of ['retrying', 'restarted']) expect(await arrival.get(id).result({ waitMs })).toBe('arrived')
  // The time counts from the failure that the release has stored.
  await using _alarms = await alarms.work(({ isLastAttempt }) => isLastAttempt, { retryForMs: ENDED_MS })
  expect(await alarms.result('retrying', { waitMs })).toBe(true)
}

async function finishHistory({ laundry }: Hotel): Promise<void> {
  const list = (state: 'done' | 'failed' | 'cancelled') => all(laundry.list({ state, newestFirst: true }))
  const added = { priority: 2, settings: { name: 'wash', handlerTimeoutMs: HOUR_MS } }
  const ran = { ...added, runs: 1, startedAtMs: expect.any(Number) }
  const done = [
    { ...ran, data: 'confirmed', result: 'ironed' },
    { ...ran, data: 'done', result: 'washed' },
  ]
  expect(await laundry.countEnded()).toMatchObject({ done: 2, failed: 1, cancelled: 1 })
  expect([await list('done'), await list('failed'), await list('cancelled')]).toMatchObject([
    done,
    [{ ...ran, data: 'failed', error: 'the stain remains' }],
    [{ ...added, data: 'cancelled' }],
  ])

  expect(await laundry.replayDeadLetters()).toBe(1)
  await using _ = await laundry.work(() => 'washed today')
  await eventually(() => laundry.countEnded()).toMatchObject({ done: 5, failed: 0, cancelled: 1 })
  const doneToday = Array(3).fill({ ...added, result: 'washed today' })
  expect(await list('done')).toMatchObject([...doneToday, ...done])
  expect(await laundry.get('running').state()).toMatchObject({ data: 'running', runs: 2 })
  expect(await laundry.purge({ olderThanMs: ENDED_MS })).toMatchObject({ jobs: 3 })
  expect(await list('done')).toMatchObject(doneToday)
}

async function checkTags({ rates }: Hotel): Promise<void> {
  const read = () =>
    Promise.all(['single', 'double', 'renewed', 'invalidated', 'expired'].map((key) => rates.get(key)))
  expect(await read()).toEqual([80, 120, 70, undefined, undefined])
  expect(await rates.getOrCompute('double', () => 0, { tags: ['summer', 'sea view'] })).toBe(120)
  for (const tag of ['sea view', 'winter']) await rates.invalidate({ tag })
  expect(await read()).toEqual([80, undefined, undefined, undefined, undefined])
}

async function finishMovedGroups({ reviews }: Hotel): Promise<void> {
  for (const [group, expected] of Object.entries({
    rewound: [
      { data: 'handled', headers: { language: 'ko' } },
      { data: 'before the move' },
      { data: 'after the move' },
    ],
    skipped: [{ data: 'after the move' }],
  })) {
    const handled: object[] = []
    await using _ = await reviews.subscribe(group, ({ data, headers }) => handled.push({ data, headers }))
    await eventually(() => handled).toEqual(expected)
  }
}
