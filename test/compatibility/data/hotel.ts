import * as z from 'zod'
import type { Dure } from '../../../src/entries/index.ts'
import { waitMs } from '../../support/waiting.ts'
import { HOUR_MS } from './shop.ts'

/** Longer than the writer runs, and over when the data is opened five minutes later. */
export const ENDED_MS = 200_000

export type Hotel = ReturnType<typeof defineHotel>

interface TabMessages {
  add: number
  /** The run replies to this question only after its loop has ended. */
  bill: undefined
  close: undefined
}

/**
 * A fifth application in the test data, which uses the features that `a41d3011` added. As in `defineShop`, `effect` stands
 * for a call to another service, and may throw or hang.
 */
export function defineHotel(dure: Dure, effect: (name: string) => unknown) {
  const handler = async ({ key }: { readonly key: string }) => void (await effect(key))
  const undo = ({ key }: { readonly key: string }) => effect(`undo ${key}`)
  const tab = dure.saga(
    'tab',
    async (steps, { idleMs }: { idleMs?: number }) => {
      let total = 0
      const bills = []
      const options = { waitMs: idleMs, schemas: { add: z.number() } }
      for await (const message of steps.messages<TabMessages>('input', ['add', 'bill', 'close'], options)) {
        if (message.name === 'close') break
        if (message.name === 'bill') {
          bills.push(message)
          continue
        }
        await steps.step(`charge ${message.number}`, handler, { timeoutMs: HOUR_MS })
        total += message.value
        await steps.report({ total })
        await message.reply(total)
      }
      for (const bill of bills) await bill.reply(total)
      return total
    },
    { undoOn: [] },
  )
  const taxi = dure.saga(
    'taxi',
    async (steps) => {
      await steps.step('order', handler, { undo })
      await steps.receive('arrived')
    },
    { undoOn: [] },
  )
  const departure = dure.saga(
    'departure',
    async (steps, ifAbandoned: 'stop' | 'cancel') => {
      const { name } = await steps.race('transport', {
        driven: () => steps.call('taxi', taxi, undefined, { ifAbandoned }),
        walked: () => steps.receive('walk'),
      })
      return name
    },
    { undoOn: [] },
  )
  const arrival = dure.saga(
    'arrival',
    async (steps) => {
      await steps.step('greet', handler)
      await steps.step('deposit', handler, { retryForMs: HOUR_MS, backoffMs: () => ENDED_MS })
      return 'arrived'
    },
    { undoOn: [] },
  )
  return {
    tab,
    taxi,
    departure,
    arrival,
    laundry: dure.queue<string, string>('laundry', { keepMs: 24 * HOUR_MS, history: { count: 100 } }),
    alarms: dure.queue<string, boolean>('alarms'),
    rates: dure.cache<number>('rates', { ttlMs: HOUR_MS, storeTimeoutMs: waitMs }),
    reviews: dure.topic<string>('reviews', { key: () => 'hotel' }),
  }
}
