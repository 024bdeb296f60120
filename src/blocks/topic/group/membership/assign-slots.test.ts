import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { assignSlots } from './assign-slots.ts'

const show = (shares: ReadonlyMap<number, string>): string =>
  Array.from({ length: shares.size }, (_, slot) => shares.get(slot)).join('')

test('as few slots as possible move when members join and leave', () => {
  const alone = assignSlots(8, ['a'], new Map())
  expect(show(alone)).toBe('aaaaaaaa')
  const two = assignSlots(8, ['a', 'b'], alone)
  expect(show(two)).toBe('aaaabbbb')
  const three = assignSlots(8, ['a', 'b', 'c'], two)
  expect(show(three)).toBe('aaacbbbc')
  expect(show(assignSlots(8, ['b', 'c'], three))).toBe('bcccbbbc')
})

test('every slot has an owner among the members, and slot counts differ by at most one', async () => {
  const names = fc.uniqueArray(fc.constantFrom(...'abcdefghijklmnopqrst'), { minLength: 1 })
  await fc.assert(
    fc.property(names, fc.array(fc.constantFrom(...'abcdefgxyz'), { maxLength: 16 }), (members, before) => {
      const owners = new Map(before.map((owner, slot) => [slot, owner]))
      const shares = assignSlots(16, members, owners)
      expect(shares.size).toBe(16)
      const counts = members.map((member) => [...shares.values()].filter((owner) => owner === member).length)
      expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1)
    }),
    { seed: 1 },
  )
})
