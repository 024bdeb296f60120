import type { Dure } from '../../../src/entries/index.ts'
import { HOUR_MS } from './shop.ts'

/** Stands for a call to another service. It returns the step's result, and may throw or hang. */
export type Effect = (name: string, signal: AbortSignal) => unknown

export type Theatre = ReturnType<typeof defineTheatre>

/**
 * A sixth application in the test data, which uses the features that `72005c79` added. `messageNames` are those that the
 * loop of `basket` lists, so that a deploy can retire one.
 */
export function defineTheatre(dure: Dure, effect: Effect, messageNames = ['add', 'pay']) {
  const handler = async ({ key, signal }: { readonly key: string; readonly signal: AbortSignal }) =>
    await effect(key, signal)
  const booking = dure.saga(
    'booking',
    async (steps) => {
      const [seats] = await Promise.all([
        steps.step('seats', handler, {
          backoffMs: () => HOUR_MS,
          undo: ({ key, result, signal }) => effect(`undo ${key} of ${result}`, signal),
        }),
        steps.step('mail', handler, { attempts: 1 }),
      ])
      return seats
    },
    { undoOn: [] },
  )
  const basket = dure.saga(
    'basket',
    async (steps) => {
      const items: unknown[] = []
      for await (const { name, value, reply } of steps.messages('input', messageNames)) {
        if (name === 'add') items.push(value)
        if (name !== 'pay') continue
        await steps.step('charge', handler, { attempts: 1 })
        await reply(items)
        break
      }
      return items
    },
    { undoOn: [] },
  )
  const recording = dure.saga(
    'recording',
    async (steps) => {
      await steps.step('cut', handler)
      return await steps.step('render', handler, { timeoutMs: HOUR_MS })
    },
    { undoOn: [] },
  )
  return {
    booking,
    basket,
    recording,
    encodings: dure.queue<string, string>('encodings', { perKey: { concurrency: 1 } }),
    tickets: dure.queue<number, number>('tickets', { history: { count: 2 } }),
  }
}
