import { beforeAll, expect, test } from 'vitest'
import { userRowKey } from '../../../cluster/node/state-machine/row.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { overSeeds } from './testing/over-seeds.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

const storage = { compareIntervalMs: 2_000 }

test('identical replicas pass the periodic comparison repeatedly', () => {
  overSeeds(seeds, { nodes: 3, storage }, (cluster) => {
    cluster.agree()
    cluster.startClients(2, { thinkMs: 50 })
    const comparedOn = () => cluster.ids.map((id) => cluster.group(id).comparison.comparedIndex)
    cluster.until('every copy was compared', () => comparedOn().every((index) => index > 0))
    const before = Math.max(...comparedOn())
    cluster.until('every copy was compared again', () => comparedOn().every((index) => index > before))
  })
})

test('a row that is lost or changed on one node is detected, and that node stops', () => {
  for (const damage of ['lost', 'changed'] as const) {
    overSeeds(seeds, { nodes: 3, storage }, (cluster) => {
      const proposal = cluster.propose(cluster.leader())
      cluster.until('the row is everywhere', () => cluster.holders(proposal) === 3)
      // Corrupt a row on a random node. Even the leader must be detected as corrupt, because each replica is compared
      // with the majority.
      const damaged = cluster.random.pick(cluster.ids)
      const { table } = cluster.group(damaged)
      const key = userRowKey(utf8(proposal.key))
      const value =
        damage === 'lost' ? undefined : table.get(key)!.map((byte, i) => (i === 8 ? byte ^ 1 : byte))
      cluster.damage(damaged, { key, value })

      const stops = (): boolean => cluster.problemOf(damaged) !== undefined
      const differs = expect.stringMatching(
        /the rows of this node differ from those of most members.*: replace it/,
      )
      cluster.until('the node stops', stops)
      expect(cluster.problemOf(damaged)).toMatchObject({ code: 'corrupt', message: differs })
      cluster.agree()

      cluster.restart(damaged)
      cluster.until('it does not start again either', stops)
      expect(cluster.problemOf(damaged)).toMatchObject({ code: 'corrupt', message: differs })
      cluster.retire(damaged)
    })
  }
})

test('two replicas that differ report it, and the damaged one stops only when the third node returns to decide', () => {
  overSeeds(seeds, { nodes: 3, storage }, (cluster) => {
    const proposal = cluster.propose(cluster.leader())
    cluster.until('the row is everywhere', () => cluster.holders(proposal) === 3)
    const away = cluster.random.pick(cluster.ids)
    const [damaged, other] = cluster.ids.filter((id) => id !== away)
    cluster.cutOff(away)
    cluster.damage(damaged!, { key: userRowKey(utf8(proposal.key)), value: undefined })
    const say = () => [damaged!, other!].every((id) => cluster.group(id).comparison.isUndecided)
    cluster.until('both say that copies differ', say)
    expect(cluster.problemOf(damaged!)).toBeUndefined()

    cluster.reconnect(away)
    cluster.until('the damaged node stops', () => cluster.problemOf(damaged!) !== undefined)
    cluster.retire(damaged!)
  })
})
