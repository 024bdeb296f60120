import { expect, test } from 'vitest'
import { arrowsOf } from './service-arrows.ts'
import { layOutServices } from './service-layout.ts'

const calls = (...ways: readonly string[]) =>
  ways.map((way) => {
    const [from = '', to = ''] = way.split(' > ')
    return { from, to }
  })

test('callers are left of their callees, and a new service moves no other', () => {
  const before = layOutServices(calls('web > orders', 'orders > stock', 'web > stock'), new Map())
  expect([...before].sort()).toEqual([
    ['orders', { column: 1, row: 0 }],
    ['stock', { column: 2, row: 0 }],
    ['web', { column: 0, row: 0 }],
  ])
  const after = layOutServices(
    calls('web > orders', 'orders > stock', 'web > stock', 'orders > bank'),
    before,
  )
  expect(after.get('bank')).toEqual({ column: 2, row: 1 })
  for (const [name, place] of before) expect(after.get(name)).toEqual(place)
})

test('services that call each other in a circle have places as well', () => {
  expect(layOutServices(calls('a > b', 'b > c', 'c > a', 'a > a'), new Map()).size).toBe(3)
})

test('calls past a service, and calls back, each have a place for their label', () => {
  const all = calls('web > user', 'web > pay', 'web > order', 'user > pay', 'pay > order', 'order > pay')
  const places = layOutServices(all, new Map())
  const { shapes } = arrowsOf(all.map(({ from, to }) => ({ from: places.get(from)!, to: places.get(to)! })))
  expect(new Set(shapes.map(({ label }) => `${label.x} ${label.y}`)).size).toBe(all.length)
})
