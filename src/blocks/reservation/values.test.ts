import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'
import type { Tx } from '../transaction/tx.ts'
import { holdHandler, holdHeaders } from './hold-handler.ts'

const UUID = '123e4567-e89b-12d3-a456-426614174000'

test('a participant sees the body as it was at the call, in each phase and each attempt of its transaction, under an id of any length', () =>
  fc.assert(
    fc.property(fc.array(fc.string()), fc.integer({ min: 1, max: 6 }), async (items, uuids) => {
      let respond: ReturnType<typeof holdHandler<string[]>>
      const fetch = async (_: string, { headers, body }: RequestInit) => {
        const { [holdHeaders.key]: key, [holdHeaders.phase]: phase } = headers as Record<string, string>
        const { status, text } = await respond(key, phase, JSON.parse(body as string))
        return new Response(text, { status })
      }
      await inVirtualTime(async ({ start }) => {
        const { dure } = start()
        const counter = dure.keyspace<number>('counter')
        const seen: string[][] = []
        const note = async (tx: Tx, body: string[]) => {
          seen.push([...body])
          body.push('mutated')
          await tx.get(counter, 'a')
          // Cause a write conflict in the first attempt, so that the transaction runs again.
          if (seen.length === 1) await start().dure.keyspace<number>('counter').put('a', 1)
        }
        respond = holdHandler(dure, { try: note, confirm: note, cancel: note })
        await dure.reserve(Array(uuids).fill(UUID).join(':'), async (parts) => {
          const body = [...items]
          const asked = parts.try('http://stock/hold', body)
          body.push('mutated')
          await asked
        })
        expect(seen).toEqual([items, items, items])
      }, fetch)
    }),
    { seed: 1, numRuns: 10 },
  ))
