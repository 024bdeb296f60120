import { expect } from 'vitest'
import { Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { all } from './finish-shop.ts'
import { WRITTEN_AT_MS } from './shop.ts'
import { defineTheatre, type Theatre } from './theatre.ts'

/** Finishes the work that `writeTheatre` left, five minutes later. The caller closes the returned client, which closes `store`. */
export async function finishTheatre(store: KeyValueStore): Promise<Dure> {
  const shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const dure = new Dure(store, {
    ...nodeTime,
    clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs },
  })
  const effects: string[] = []
  const theatre = defineTheatre(dure, (name) => {
    effects.push(name)
    return 'whole'
  })
  const { booking, basket, recording } = theatre
  expect(await Promise.all([booking, basket, recording].map((saga) => saga.checkReplay()))).toEqual(
    [3, 3, 1].map((checked) => ({ checked, affected: 0, problems: [] })),
  )
  await Promise.all([
    finishAbortedSteps(theatre),
    finishRepairedLoops(theatre),
    takeOverFromContinuingWorkers(theatre),
    checkUnlistedResults(theatre),
  ])
  expect(effects.toSorted()).toEqual([
    'basket/retired/charge',
    'basket~1/repaired/charge',
    'basket~1/stuck/charge',
    'booking/retried/mail',
    'booking/retried/seats',
    'recording/crashed/render',
    'undo booking/cancelled/seats of some seats',
    // The repetition of this step has failed, so its undo is called for the aborted call, and then for the repetition.
    'undo booking/repeating/seats of some seats',
    'undo booking/repeating/seats of undefined',
  ])
  return dure
}

async function finishAbortedSteps({ booking }: Theatre): Promise<void> {
  await using _ = await booking.work()
  expect(await booking.get('retried').retry()).toBe(true)
  expect(await booking.get('retried').result({ waitMs })).toBe('whole')
  for (const id of ['cancelled', 'repeating']) {
    await booking.get(id).cancel()
    await eventually(() => booking.get(id).state()).toMatchObject({ state: 'undone' })
  }
}

async function finishRepairedLoops({ basket }: Theatre): Promise<void> {
  await using _ = await basket.work()
  expect(await basket.get('stuck').retry({ from: 'input 2', keepMessages: true })).toBe(true)
  await basket.get('retired').send('pay')
  const items = ['stalls', 'circle']
  for (const id of ['stuck', 'repaired', 'retired'])
    expect(await basket.get(id).result({ waitMs }), id).toEqual(items)
  // The runs have ended, so only the questions that the release has sent can have these replies.
  for (const id of ['stuck', 'repaired'])
    expect(await basket.get(id).ask('pay', undefined, { idempotencyKey: 'pay', waitMs }), id).toEqual(items)
}

async function takeOverFromContinuingWorkers({ recording, encodings }: Theatre): Promise<void> {
  const options = { ifDisconnected: 'continue' } as const
  const encoded: string[] = []
  const later = await encodings.add('second act', { key: 'hamlet' })
  await using _runs = await recording.work(options)
  await using _jobs = await encodings.work(({ data }) => {
    encoded.push(data)
    return data
  }, options)
  expect(await recording.get('crashed').result({ waitMs })).toBe('whole')
  await later.result({ waitMs })
  expect(encoded).toEqual(['first act', 'second act'])
}

async function checkUnlistedResults({ tickets }: Theatre): Promise<void> {
  expect(await tickets.countEnded()).toMatchObject({ done: 2 })
  expect(await all(tickets.list({ state: 'done' }))).toMatchObject([{ data: 3 }, { data: 4 }])
  for (const seat of [1, 2, 3, 4]) expect(await tickets.result(`seat ${seat}`, { waitMs })).toBe(10 * seat)
}
