import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { BOX_HEIGHT, connectionKey, layOutServices, type ServiceBox } from './service-layout.ts'

const calls = (...all: readonly string[]) =>
  all.map((call) => {
    const [from = '', to = ''] = call.split(' > ')
    return { from, to }
  })

test('callers are left of their callees, in whatever order the calls are listed', () => {
  const all = calls('web > orders', 'orders > constructor', 'web > constructor')
  const { boxes } = layOutServices(all)
  expect(boxes.toSorted((a, b) => a.x - b.x).map(({ name }) => name)).toEqual([
    'web',
    'orders',
    'constructor',
  ])
  expect(layOutServices(all.toReversed())).toEqual(layOutServices(all))
})

/** How far a point is outside a box. It is negative inside. */
const distance = ([x, y]: readonly number[], box: ServiceBox): number =>
  Math.max(Math.abs(x! - box.x) - box.width / 2, Math.abs(y! - box.y) - BOX_HEIGHT / 2)

test('with cycles and self-calls, each arrow joins its two boxes and enters none, and its label has its own place', async () => {
  const service = fc.nat(7).map((number) => `service ${number}`)
  const graphs = fc.uniqueArray(fc.record({ from: service, to: service }), {
    selector: connectionKey,
    minLength: 1,
    maxLength: 16,
    size: 'max',
  })
  await fc.assert(
    fc.property(graphs, (connections) => {
      const { boxes, arrows, width, height } = layOutServices(connections)
      const boxOf = (name: string) => boxes.find((box) => box.name === name)!
      expect(arrows).toHaveLength(connections.length)
      for (const { from, to, path, label } of arrows) {
        const points = path.match(/[\d.-]+ [\d.-]+/g)!.map((pair) => pair.split(' ').map(Number))
        expect(distance(points[0]!, boxOf(from))).toBeCloseTo(0, 0)
        expect(distance(points.at(-1)!, boxOf(to))).toBeCloseTo(0, 0)
        expect(points.every(([x, y]) => x! >= 0 && x! <= width && y! >= 0 && y! <= height)).toBe(true)
        for (const point of [...points, [label.x, label.y]])
          expect(Math.min(...boxes.map((box) => distance(point, box)))).toBeGreaterThan(-0.01)
      }
      expect(new Set(arrows.map(({ label }) => `${label.x} ${label.y}`)).size).toBe(arrows.length)
    }),
    { seed: 1, numRuns: 25 },
  )
})
