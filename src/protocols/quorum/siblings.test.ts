import { expect, test } from 'vitest'
import { Siblings } from './siblings.ts'

test('a context far longer than any that a read returns is refused', () => {
  const supersede = (length: number) => () =>
    new Siblings('1.a', undefined).supersede(Array.from({ length }, (_, i) => `2.b:${i + 1}`).join())
  expect(supersede(320)).not.toThrow()
  expect(supersede(10_000)).toThrow('the limit is')
})
