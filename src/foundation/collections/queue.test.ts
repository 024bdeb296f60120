import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Queue } from './queue.ts'

test('what went in first comes out first, whatever the order of calls', async () => {
  await fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 200 }), fc.nat({ max: 3_000 }), (steps, before) => {
      const queue = new Queue<number>()
      const plain: number[] = []
      let next = 0
      for (; next < before; next++) {
        queue.push(next)
        plain.push(next)
      }
      expect(queue.size).toBe(before)
      for (const isPush of steps) {
        if (isPush) {
          queue.push(next)
          plain.push(next++)
        } else {
          expect(queue.shift()).toBe(plain.shift())
        }
        expect(queue.size).toBe(plain.length)
      }
      expect(plain.map(() => queue.shift())).toEqual(plain)
      expect(queue.shift()).toBeUndefined()
    }),
    { numRuns: 30 },
  )
})
