import { expect } from 'vitest'
import { type Blobs, Dure, type KeyValueStore } from '../../../src/entries/index.ts'
import { nodeTime } from '../../../src/runtime/node/node-time.ts'
import { eventually, waitMs } from '../../support/waiting.ts'
import { all } from './finish-shop.ts'
import { WRITTEN_AT_MS } from './shop.ts'
import { defineStudio, FILM, type Studio } from './studio.ts'

export interface StudioOptions {
  readonly isCluster?: boolean
  /** Whether the cluster's backup was restored into a directory, which uses larger chunks for blobs. */
  readonly isRestored?: boolean
}

/** Finishes the work that `writeStudio` left, five minutes later. The caller closes the returned client, which closes `store`. */
export async function finishStudio(
  store: KeyValueStore,
  { isCluster, isRestored = false }: StudioOptions,
): Promise<Dure> {
  const shiftMs = WRITTEN_AT_MS + 5 * 60_000 - Date.now()
  const dure = new Dure(store, {
    ...nodeTime,
    clock: { ...nodeTime.clock, wallMs: () => Date.now() + shiftMs },
  })
  const effects: string[] = []
  const studio = defineStudio(dure, (name) => effects.push(name))
  await Promise.all([
    (isCluster || isRestored) && checkReplicatedKeyspaces(dure, studio),
    finishBlobs(studio, isRestored),
    finishCaches(studio),
    finishJobs(studio),
    finishSagas(studio, effects),
  ])
  return dure
}

async function expectFilm(blobs: Blobs, key: string): Promise<void> {
  const bytes = await (await blobs.get(key, { timeoutMs: waitMs }))?.bytes()
  expect(bytes !== undefined && Buffer.compare(bytes, FILM), key).toBe(0)
}

async function checkReplicatedKeyspaces(dure: Dure, { viewers }: Studio): Promise<void> {
  await expectFilm(dure.blobs('masters'), 'first')
  // A leaderless keyspace measures TTLs by the nodes' own clocks, which are long past the expiry.
  expect(await viewers.getMany(['ann', 'bob'], { timeoutMs: waitMs })).toMatchObject([
    { value: 'member' },
    { exists: false },
  ])
}

async function finishBlobs({ films }: Studio, isRestored: boolean): Promise<void> {
  await films.collect()
  expect(await all(films.list())).toMatchObject([
    { key: 'takes/a', sizeBytes: 6, expiresAtMs: expect.any(Number) },
    { key: 'takes/b', sizeBytes: FILM.length, metadata: { take: 1 } },
  ])
  await expectFilm(films, 'takes/b')
  expect(await films.prune({ prefix: 'takes/', keepLast: 1 })).toEqual(['takes/b'])
  for (const key of ['interrupted', 'uploading']) {
    const { resumedBytes } = await films.put(key, FILM, { resume: key === 'uploading' })
    // Chunks of another size cannot be reused.
    if (!isRestored) expect(resumedBytes, key).toBeGreaterThan(0)
    await expectFilm(films, key)
  }
}

async function finishCaches({ titles, ratings }: Studio): Promise<void> {
  expect([await titles.get('set'), await titles.getOrCompute('computed', () => 'again')]).toEqual([
    'Alien',
    'Brazil',
  ])
  expect([await ratings.get('stale'), await ratings.getOrCompute('stale', () => 4)]).toEqual([undefined, 3])
  await eventually(() => ratings.get('stale')).toEqual(4)
  expect(await titles.getOrCompute('computing', () => 'Casablanca')).toBe('Casablanca')
  await eventually(() => titles.get('computing')).toEqual('Casablanca')
  expect(await titles.clear()).toBe(3)
}

async function finishJobs({ receipts, encodings, encode }: Studio): Promise<void> {
  expect(await receipts.result('ticket', { waitMs })).toBe('confirmed')
  await using _ = await encode()
  // Waiting for the quota uses no attempt, even if the worker dies.
  expect(await encodings.result('waiting', { waitMs })).toBe('attempt 1')
}

async function finishSagas({ premiere }: Studio, effects: readonly string[]): Promise<void> {
  expect(await all(premiere.list({ key: 'acme', state: 'stuck', newestFirst: true }))).toMatchObject([
    { id: 'rewound', awaitsRepair: true },
    { id: 'held', awaitsRepair: true },
  ])
  await using _ = await premiere.work()
  expect([
    await premiere.get('held').retry(),
    await premiere.get('rewound').retry({ from: 'cut' }),
    await premiere.get('undone').restart(),
  ]).toEqual([true, true, true])
  for (const [id, result] of Object.entries({
    held: 'cut, no note',
    rewound: 'cut, no note',
    undone: 'cut, no note',
    notified: 'cut, sent in a transaction',
    confirming: 'confirmed, no note',
  }))
    expect(await premiere.get(id).result({ waitMs }), id).toBe(result)
  await expect(premiere.get('cancelled').result({ waitMs })).rejects.toMatchObject({ code: 'undone' })
  expect(effects.toSorted()).toEqual([
    'premiere#1/undone/cut',
    'premiere/confirming/show',
    'premiere/held/show',
    'premiere/notified/show',
    // The restart keeps this key, because the step has no undo.
    'premiere/undone/show',
    'premiere~1/rewound/cut',
    'premiere~1/rewound/show',
    'undo premiere/cancelled/cut',
    'undo premiere/rewound/cut',
  ])
  expect(await premiere.purge({ key: 'acme' })).toMatchObject({ runs: 6, kept: [] })
}
