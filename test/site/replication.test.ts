import { hash } from 'node:crypto'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { hash as browserHash } from '../../docs/.vitepress/figures/common/node/crypto.ts'
import { lookUp, viewRing } from '../../docs/.vitepress/figures/hash-ring/ring-view.ts'
import { type Outcome, ReplicaSet } from '../../docs/.vitepress/figures/quorum/replica-set.ts'

test("the browser's MD5 is that of Node, and no other algorithm is mistaken for it", () => {
  for (const text of ['', 'db-1:0', '사용자 🙂', '\ud800', 'x'.repeat(200)])
    expect(browserHash('md5', text)).toBe(hash('md5', text))
  expect(() => browserHash('sha256', '')).toThrow('only md5; got sha256')
})

test.for([1, 3, 150])(
  'the drawn walk over %i virtual nodes ends at the nodes that hashRing returns',
  (count) => {
    const view = viewRing({ before: 3, after: 4 }, count)
    // The label of a point, as a key, is exactly on that point.
    for (const key of ['db-1:0', ...Array.from({ length: 50 }, (_, i) => `user-${i}`)]) {
      const { turns, replicas, skipped } = lookUp(view, key, 3)
      const start = view.points.filter((point) => point.turns <= turns).length
      const walked = [...view.points, ...view.points].slice(start, start + 3 + skipped)
      expect([...new Set(walked.map(({ node }) => `db-${node}`))]).toEqual(view.ring.nodesFor(key, 3))
      expect(replicas).toEqual(
        walked.filter((point) => point === walked.find(({ node }) => node === point.node)),
      )
      expect(walked.at(-1)).toBe(replicas.at(-1))
    }
  },
)

test('the fourth node takes keys from one node without virtual nodes, and a quarter from all with them', () => {
  const donorsOf = (virtualNodes: number): number[] => {
    const before = viewRing({ before: 2, after: 3 }, virtualNodes).shares
    const after = viewRing({ before: 3, after: 4 }, virtualNodes).shares
    return [1, 2, 3].filter((node) => after[node - 1]! < before[node - 1]!)
  }
  expect(donorsOf(1)).toEqual([1])
  expect(donorsOf(150)).toEqual([1, 2, 3])
  expect(viewRing({ before: 3, after: 4 }, 150).moved.ring).toBeCloseTo(0.25, 1)
})

/** A number cuts off or reconnects that replica. */
type Action = number | 'write' | 'read'

/** Returns the outcomes of the reads. */
function play(set: ReplicaSet, actions: readonly Action[]): Outcome[] {
  const reads: Outcome[] = []
  for (const action of actions) {
    if (action === 'read') reads.push(set.read())
    else if (action === 'write') set.write()
    else set.toggle(set.replicas[(action - 1) % set.replicas.length]!)
  }
  return reads
}

test.for([2, 3])('after an unknown write with W = %i, reads of one replica go back in time', (write) => {
  const set = new ReplicaSet({ copies: 3, write, read: 1 })
  expect(play(set, [2, 3, 'write', 'read', 2, 3, 1, 'read'])).toEqual([
    { type: 'unacknowledged', version: 2 },
    { type: 'backwards', version: 1 },
  ])
})

test('a read of two replicas repairs an unknown write, so the next read finds it', () => {
  const set = new ReplicaSet({ copies: 3, write: 2, read: 2 })
  expect(play(set, [2, 3, 'write', 2, 'read', 3, 1, 'read'])).toEqual([
    { type: 'repaired', version: 2 },
    { type: 'repaired', version: 2 },
  ])
})

test('every read that is older than an earlier one is reported, and there is none if 2R > N', async () => {
  const count = fc.integer({ min: 1, max: 5 })
  const actions = fc.array(fc.oneof(count, fc.constantFrom('write', 'read')), {
    minLength: 40,
    maxLength: 40,
  })
  const property = fc.property(count, count, count, actions, (copies, w, r, actions) => {
    const [write, read] = [Math.min(w, copies), Math.min(r, copies)]
    let newest = 1
    for (const { type, version } of play(new ReplicaSet({ copies, write, read }), actions)) {
      if (type === 'unavailable') continue
      if (type === 'stale') expect(read + write).toBeLessThanOrEqual(copies)
      else expect(type === 'backwards').toBe(version < newest)
      if (2 * read > copies) expect(version).toBeGreaterThanOrEqual(newest)
      newest = Math.max(newest, version)
    }
  })
  await fc.assert(property, { numRuns: 1_000, seed: 1 })
})
