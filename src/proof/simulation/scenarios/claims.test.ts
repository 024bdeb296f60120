import { beforeAll, expect, test } from 'vitest'
import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import { decodeCommand } from '../../../cluster/wire/command/codec.ts'
import { text, utf8 } from '../../../foundation/bytes.ts'
import type { ClaimRequest } from '../../../ports/key-value/claim.ts'
import { CommittedChanges } from '../invariants/committed-changes.ts'
import type { Invariant } from '../invariants/invariant.ts'
import { type ClusterShape, ScenarioCluster } from './testing/scenario-cluster.ts'
import { describeSeeds, testSeeds } from './testing/test-seeds.ts'

const seeds = testSeeds(process.env.DURE_SEED)
beforeAll(() => console.log(describeSeeds(seeds)))

const TIMEOUT_MS = 60_000
const request: ClaimRequest = {
  selections: [{ sources: [{ prefix: utf8('+wait/'), from: utf8(''), into: utf8('+run/') }], limit: 2 }],
  label: utf8('w:'),
}
const enqueue = (id: string) =>
  ({ operations: [{ kind: 'put', key: utf8(`+wait/${id}`), value: utf8(id) }] }) as const

/**
 * Runs a scenario once per seed. Unlike `overSeeds`, it skips the final history check, which would fail on the rows
 * that these tests write outside the recorded history.
 */
function onEachSeed(shape: () => ClusterShape, scenario: (cluster: ScenarioCluster) => void): void {
  for (const seed of seeds) {
    const cluster = new ScenarioCluster(seed, shape())
    try {
      cluster.leader()
      cluster.becomeQuiet()
      scenario(cluster)
    } catch (error) {
      throw cluster.world.failure(error)
    }
  }
}

function startClient(cluster: ScenarioCluster, name: string, run: (client: Client) => void): void {
  cluster.world
    .spawn(name, { promises: false })
    .start((runtime) => run(new Client(runtime, new RemoteTransport(runtime, cluster.addresses))))
}

test('a commit and a claim of one tick are synced to the log together, in that order', () => {
  const syncs: string[] = []
  const recorder: Invariant = {
    name: 'records the syncs',
    persisted(_node, _group, _hardState, entries) {
      const commands = entries.filter(({ kind }) => kind === 'command')
      syncs.push(commands.map(({ data }) => decodeCommand(data).kind).join())
    },
  }
  onEachSeed(
    () => ({ nodes: 3, invariants: [recorder] }),
    (cluster) => {
      let isDone = false
      startClient(cluster, 'worker', (client) =>
        client.commit(enqueue('a'), TIMEOUT_MS, () => {
          syncs.length = 0
          client.commit(enqueue('b'), TIMEOUT_MS, () => {})
          client.claim(request, TIMEOUT_MS, () => (isDone = true))
        }),
      )
      cluster.until('the claim is answered', () => isDone)
      const withClaim = syncs.filter((kinds) => kinds.includes('claim'))
      expect(withClaim.length).toBeGreaterThanOrEqual(2)
      for (const kinds of withClaim) expect(kinds).toContain('commit,claim')
    },
  )
})

test('on a lossy network, through restarts and snapshots, each row reaches one caller and all feeds agree', () => {
  const storage = { flushIntervalMs: 300, logKeepBytes: 0 }
  onEachSeed(
    () => ({ nodes: 3, storage, invariants: [new CommittedChanges()] }),
    (cluster) => {
      const added: string[] = []
      const claimed: string[] = []
      let roundsLeft = 0
      let workersLeft = 0
      const work = (name: string): void => {
        workersLeft++
        startClient(cluster, name, function next(client) {
          if (roundsLeft-- <= 0) return void workersLeft--
          const id = `${added.length}`
          added.push(id)
          client.commit(enqueue(id), TIMEOUT_MS, (error) => {
            expect(error).toBeUndefined()
            client.claim(request, TIMEOUT_MS, (error, result) => {
              expect(error).toBeUndefined()
              if (result?.committed) claimed.push(...result.selected[0]!.rows.map(({ value }) => text(value)))
              next(client)
            })
          })
        })
      }
      for (let round = 0; round < 3; round++) {
        cluster.becomeUnreliable()
        roundsLeft = 20
        for (const name of ['a', 'b', 'c']) work(`worker ${name}${round}`)
        cluster.run(cluster.random.integer(10, 300))
        const victim = cluster.leader()
        cluster.crash(victim)
        cluster.run(5_000)
        cluster.becomeReliable()
        cluster.until('the workers are done', () => workersLeft === 0, 5 * TIMEOUT_MS)
        if (round % 2 === 1) cluster.compact(...cluster.others(victim))
        cluster.restart(victim)
        cluster.agree()
      }
      expect(claimed.sort()).toEqual(added.sort())
    },
  )
})
