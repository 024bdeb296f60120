import { describe, expect, test } from 'vitest'
import { stallingDisk } from '../../../runtime/faults/stalling-disk.ts'
import type { Network } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { DrivenCluster, replacing } from './testing/driven-cluster.ts'
import { testSeeds } from './testing/test-seeds.ts'

const ids = [1, 2, 3]
const causes = ['disk', 'network', 'cpu'] as const

/** Three nodes under load, with the system group, three partitions and an asynchronous primary keyspace. */
class Scene {
  readonly cluster: DrivenCluster
  isSlow: (node: number) => boolean = () => false
  acknowledged = 0

  constructor(seed: number, cause: (typeof causes)[number], slowMs = 100) {
    const wrapRuntime = (runtime: Runtime, id: number): Runtime => {
      const delayMs = (of: string): number => (of === cause && this.isSlow(id) ? slowMs : 0)
      const send: Network['send'] = (to, message) => {
        if (delayMs('network') === 0) return runtime.network.send(to, message)
        runtime.timer(slowMs, () => runtime.network.send(to, message))
        return 'accepted'
      }
      const stall = {
        get stallMs() {
          return delayMs('disk')
        },
      }
      return replacing(runtime, {
        disk: stallingDisk(runtime, runtime.disk, stall),
        network: replacing(runtime.network, { send }),
      })
    }
    this.cluster = new DrivenCluster(seed, { nodeCount: 3, wrapRuntime })
    if (cause === 'cpu') void this.#throttle(2 * slowMs)
  }

  play(body: () => Promise<void>): Promise<void> {
    return this.cluster.play(async () => {
      const dure = this.cluster.open()
      await dure.createKeyspace('visits', { split: 'ring', partitions: 3 })
      await dure.createKeyspace('logs', { copy: 'primary', acknowledge: 1 })
      const load = async (): Promise<void> => {
        for (; ; this.acknowledged++, await this.cluster.sleep(200))
          await dure.keyspace('logs').put(`${this.acknowledged}`, 1, { timeoutMs: 20_000 })
      }
      await Promise.race([load(), this.cluster.sleep(3_000).then(body)])
      const keys = Array.from({ length: this.acknowledged }, (_, i) => `${i}`)
      const entries = await Promise.all(keys.map((key) => dure.keyspace('logs').get(key)))
      expect(entries.filter(({ exists }) => !exists)).toEqual([])
    })
  }

  groupsOf(id: number) {
    const { groups, primaries } = this.cluster.node(id)
    return [...groups, ...primaries.groups.all]
  }

  ledBy(id: number): number {
    return this.groupsOf(id).filter(({ raft }) => raft.role === 'leader').length
  }

  get terms(): number[] {
    return this.groupsOf(1).map(({ raft }) => raft.term)
  }

  async #throttle(pauseMs: number): Promise<void> {
    for (; ; await this.cluster.sleep(10)) {
      const slow = ids.filter(this.isSlow).map((id) => this.cluster.process(id))
      for (const process of slow) process.pause()
      await this.cluster.sleep(pauseMs)
      for (const process of slow) process.resume()
    }
  }
}

describe.for(testSeeds(process.env.DURE_SEED, [1]))('seed %i', (seed) => {
  test.for(causes)(
    'a node with a slow %s hands over once, and leads its partition again when it is fast',
    (cause) => {
      const scene = new Scene(seed, cause)
      return scene.play(async () => {
        const slow = scene.groupsOf(1).at(cause === 'network' ? -1 : 0)!.raft.leader!
        scene.isSlow = (id) => id === slow
        await scene.cluster.sleep(35_000)
        expect(scene.ledBy(slow)).toBe(0)
        for (const id of ids) expect(scene.cluster.node(id).status.slow).toEqual([slow])
        const { terms } = scene
        await scene.cluster.sleep(70_000)
        expect(scene.terms).toEqual(terms)
        scene.isSlow = () => false
        await scene.cluster.until(() => scene.ledBy(slow) === 1)
      })
    },
  )

  test('a primary hands over without loss although a round trip takes most of an election timeout', () => {
    const scene = new Scene(seed, 'network', 300)
    return scene.play(async () => {
      const slow = scene.groupsOf(1).at(-1)!.raft.leader!
      scene.isSlow = (id) => id === slow
      await scene.cluster.sleep(35_000)
      expect(scene.ledBy(slow)).toBe(0)
    })
  })

  test.for(causes)('no leader changes if every node has a slow %s, or one for eight seconds', (cause) => {
    const scene = new Scene(seed, cause, 60)
    return scene.play(async () => {
      const { terms } = scene
      for (const [slow, forMs] of [
        [[1], 8_000],
        [[], 12_000],
        [ids, 40_000],
      ] as const) {
        scene.isSlow = (id) => slow.some((each) => each === id)
        await scene.cluster.sleep(forMs)
      }
      expect(scene.terms).toEqual(terms)
    })
  })

  test('the leadership does not keep circling if leading is what makes a node slow', () => {
    const scene = new Scene(seed, 'disk')
    return scene.play(async () => {
      const [before] = scene.terms
      scene.isSlow = (id) => scene.groupsOf(id)[0]!.raft.role === 'leader'
      await scene.cluster.sleep(300_000)
      expect(scene.terms[0]! - before!).toBeLessThanOrEqual(6)
    })
  })
})
