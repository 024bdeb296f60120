import assert from 'node:assert/strict'
import type { Dure } from '../../../src/entries/index.ts'
import { HOUR_MS } from './shop.ts'
import { defineStudio, FILM, type Studio } from './studio.ts'
import { forever, hang, until } from './write-shop.ts'

const FAILING = ['premiere/held/show', 'premiere/rewound/show']
/** This handler hangs after it has confirmed its step. */
const IN_FLIGHT = 'premiere/confirming/cut'

/** Like `writeShop`, for the application of `defineStudio`. */
export async function writeStudio(dure: Dure, { isCluster }: { readonly isCluster: boolean }): Promise<void> {
  const seen = new Set<string>()
  const studio = defineStudio(dure, (name) => {
    seen.add(name)
    if (FAILING.includes(name)) throw new Error('the projector is broken')
    return name === IN_FLIGHT ? forever : undefined
  })
  if (isCluster) await writeReplicatedKeyspaces(dure, studio)
  await writeBlobs(studio)
  await writeCaches(studio)
  await writeJobs(dure, studio)
  await writeSagas(dure, studio, seen)
}

async function writeReplicatedKeyspaces(dure: Dure, { viewers }: Studio): Promise<void> {
  await dure.blobs('masters', { acknowledge: 2 }).put('first', FILM)
  await dure.createKeyspace('viewers', { copies: 3 })
  await viewers.put('ann', 'member')
  await viewers.put('bob', 'guest', { ttlMs: HOUR_MS })
}

async function writeBlobs({ films }: Studio): Promise<void> {
  await films.put('takes/b', Buffer.from('replaced'))
  await films.put('takes/b', FILM, { metadata: { take: 1 } })
  await films.put('takes/a', Buffer.from('latest'), { ttlMs: HOUR_MS })
  await films.put('deleted', Buffer.from('deleted'))
  await films.delete('deleted')

  /** A source that stops once some of its bytes are stored. */
  const upload = (key: string, stop: () => Promise<never>) => {
    const stored = Promise.withResolvers<void>()
    async function* source() {
      yield FILM
      await stored.promise
      await stop()
    }
    return films.put(key, source(), { onProgress: () => stored.resolve() })
  }
  await assert.rejects(
    upload('interrupted', () => Promise.reject(new Error('the camera failed'))),
    /the camera failed/,
  )
  await hang((handler) => upload('uploading', handler))
}

async function writeCaches({ titles, ratings }: Studio): Promise<void> {
  await titles.set('set', 'Alien')
  await titles.getOrCompute('computed', () => 'Brazil')
  await ratings.set('stale', 3)
  await hang((handler) => titles.getOrCompute('computing', handler))
}

async function writeJobs(dure: Dure, { receipts, encodings, encode }: Studio): Promise<void> {
  await receipts.add('ticket', { idempotencyKey: 'ticket' })
  await hang((handler) =>
    receipts.work((job) => dure.transact((tx) => tx.confirm(job, { result: 'confirmed' })).then(handler)),
  )

  // The first job uses the whole quota, so the second is claimed and then waits.
  let costs = 0
  await encode(() => costs++)
  await (await encodings.add(10)).result()
  await encodings.add(10, { idempotencyKey: 'waiting' })
  await until('the second job to wait for the quota', () => costs >= 2)
}

async function writeSagas(dure: Dure, { premiere }: Studio, seen: ReadonlySet<string>): Promise<void> {
  const reach = (id: string, state: string) =>
    until(`${id} to be ${state}`, async () => (await premiere.get(id).state())?.state === state)
  {
    await using _ = await premiere.work()
    for (const [id, plan, state] of [
      ['undone', 'plain', 'done'],
      ['held', 'plain', 'stuck'],
      ['rewound', 'plain', 'stuck'],
      ['notified', 'receive', 'waiting'],
      ['cancelled', 'receive', 'waiting'],
    ] as const) {
      await premiere.start(plan, { id })
      await reach(id, state)
    }
    await premiere.get('undone').cancel('rain')
    await reach('undone', 'undone')
  }
  // This worker's only slot stays occupied, so the message and the cancellation below are not applied.
  await premiere.start('confirm', { id: 'confirming' })
  await premiere.work({ concurrency: 1 })
  await until('the step to be confirmed', () => seen.has(IN_FLIGHT))
  await dure.transact(async (tx) => {
    await premiere.get('notified').send('note', 'sent in a transaction', { tx })
    await premiere.get('cancelled').cancel('sold out', { tx })
  })
}
