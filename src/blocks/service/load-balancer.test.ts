import { expect, test } from 'vitest'
import { SeededRandom } from '../../runtime/seeded-random.ts'
import type { BlockRuntime } from '../core/block-context.ts'
import { LoadBalancer } from './load-balancer.ts'

test('a failing instance is skipped, unless most instances fail, in which case all are called', () => {
  const clock = { monotonicMs: () => 1_000, wallMs: () => 1_000 }
  const runtime: BlockRuntime = { clock, random: new SeededRandom(1), timer: () => ({ cancel() {} }) }
  const reports: string[] = []
  const balancer = new LoadBalancer(runtime, ({ id }, _, state) => reports.push(`${id} ${state}`))
  const ids = ['a', 'b', 'c']
  const instances = new Map(ids.map((id) => [id, { id, url: `http://${id}`, by: id, since: 0 }]))
  const choose = (tried: readonly string[] = []) =>
    balancer.choose(instances, { method: 'GET', path: '/price' }, new Set(tried))!
  const failAlways = (id: string): void => {
    for (let i = 0; i < 20; i++) choose(ids.filter((other) => other !== id)).end('failure')
  }
  const called = (): readonly string[] => {
    const found = new Set<string>()
    for (let i = 0; i < 200; i++) {
      const { instance, end } = choose()
      found.add(instance.id)
      end('aborted')
    }
    return [...found].toSorted()
  }
  failAlways('a')
  expect(called()).toEqual(['b', 'c'])
  failAlways('b')
  expect(called()).toEqual(ids)
  instances.delete('a')
  choose()
  expect(reports).toEqual(['a open', 'b open', 'a gone'])
})
