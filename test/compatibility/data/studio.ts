import type { Dure } from '../../../src/entries/index.ts'
import { waitMs } from '../../support/waiting.ts'
import { HOUR_MS } from './shop.ts'

/** More than one chunk on every store. The pattern compresses well, and differs between chunks. */
export const FILM = Uint8Array.from({ length: 600_000 }, (_, i) => i % 251)

export type Studio = ReturnType<typeof defineStudio>

/**
 * A third application in the test data, which uses the features that `d0fd73ef` added. As in `defineShop`, `effect` stands
 * for a call to another service, and may throw or hang.
 */
export function defineStudio(dure: Dure, effect: (name: string) => unknown) {
  const premiere = dure.saga(
    'premiere',
    async (steps, plan: 'plain' | 'confirm' | 'receive') => {
      const cut = await steps.step(
        'cut',
        async (step) => {
          if (plan === 'confirm') await dure.transact((tx) => tx.confirm(step, { result: 'confirmed' }))
          await effect(step.key)
          return 'cut'
        },
        { undo: ({ key }) => effect(`undo ${key}`) },
      )
      const note = plan === 'receive' ? await steps.receive<string>('note') : 'no note'
      await steps.step('show', async ({ key }) => void (await effect(key)), { attempts: 1 })
      return `${cut}, ${note}`
    },
    { key: () => 'acme', onError: () => 'stuck' },
  )
  const encodings = dure.queue<number, string>('encodings')
  const minutes = dure.limiter('minutes', { count: 10, perMs: 3 * 60_000 })
  // A busy machine must not make a lookup bypass the store.
  const storeTimeoutMs = waitMs
  return {
    premiere,
    encodings,
    /** `onCost` is called when a job asks for its share of the quota. */
    encode: (onCost?: () => void) =>
      encodings.work(({ attempt }) => `attempt ${attempt}`, {
        limiter: minutes,
        cost(lengthMinutes) {
          onCost?.()
          return lengthMinutes
        },
      }),
    receipts: dure.queue<string, string>('receipts'),
    films: dure.blobs('films'),
    titles: dure.cache<string>('titles', { ttlMs: HOUR_MS, sizeBytesMax: 1_000_000, storeTimeoutMs }),
    ratings: dure.cache<number>('ratings', { ttlMs: 60_000, staleMs: HOUR_MS, storeTimeoutMs }),
    /** A leaderless keyspace. It exists only on the cluster and in its backup. */
    viewers: dure.keyspace<string>('viewers'),
  }
}
