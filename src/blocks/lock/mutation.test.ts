import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { inVirtualTime } from '../core/testing/in-virtual-time.ts'

test('mutating the names of a lock, or the claim of a lock, an election or a run, does not change what is held', () =>
  fc.assert(
    fc.property(fc.uniqueArray(fc.constantFrom('a', 'b', 'c'), { minLength: 1 }), (wanted) =>
      inVirtualTime(async ({ start, sleep }) => {
        const { dure } = start()
        const names: string[] = [...wanted]
        const locked = dure.lock(names, async (lock) => {
          Object.assign(lock, { token: 0 })
          for (const name of wanted) {
            await expect(start().dure.lock(name, () => {}, { waitMs: 0 })).rejects.toMatchObject({
              code: 'not-acquired',
            })
          }
          await dure.transact(() => {}, { holding: lock })
        })
        names.fill('other')
        await locked
        const writes: unknown[] = []
        await using _candidate = dure.elect('a', async (lead) => {
          writes.push(await dure.transact(() => 'led', { holding: Object.assign(lead, { token: 0 }) }))
        })
        const when = { everyMs: 1_000 }
        await using _schedule = dure.schedule('a', when, (run) => void writes.push(run.dueAt.setTime(0)))
        when.everyMs = 100
        await sleep(3_001)
        expect(writes).toEqual(['led', 0, 0, 0])
      }),
    ),
    { numRuns: 10 },
  ))
