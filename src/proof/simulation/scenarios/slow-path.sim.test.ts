import { expect, test } from 'vitest'
import type { Keyspace } from '../../../blocks/keyspace/keyspace.ts'
import { DrivenCluster } from './testing/driven-cluster.ts'

const KB = 1 << 10
const MB = 1 << 20
const value = 'x'.repeat(20 * KB)

const kinds = {
  ordinary: undefined,
  'one partition': { split: 'ring', partitions: 1 },
  '32 partitions': { split: 'ring', partitions: 32 },
  primary: { copy: 'primary' },
} as const

/** Three nodes that keep little of their log and feed in memory. The paths to node 3 can be slowed down. */
class Scene {
  readonly cluster = new DrivenCluster(1, {
    nodeCount: 3,
    storage: {
      segmentBytes: MB,
      logKeepBytes: 64 * KB,
      flushBytesMax: 256 * KB,
      flushLogBytesMax: 256 * KB,
      flushIntervalMs: 1_000,
      feedsBytesMax: 128 * KB,
      stateMachine: {
        feed: { bytesMax: 64 * KB, entriesMax: 1_000, blockBytes: 16 * KB },
        expiredPerEntryMax: 256,
      },
    },
    tableFaults: { delayMs: () => 120, flushError: () => undefined, chunkBytes: 256 * KB },
  })

  groups(id: number) {
    const node = this.cluster.node(id)
    return [...node.groups, ...node.primaries.groups.all]
  }

  get sentBytes(): number {
    const { cluster } = this
    return [1, 2].reduce(
      (sum, id) => sum + cluster.world.network.sentBytes(cluster.process(id), cluster.process(3)),
      0,
    )
  }

  get isCaughtUp(): boolean {
    const led = [1, 2].flatMap((id) => this.groups(id)).filter(({ raft }) => raft.role === 'leader')
    return led.every(({ raft }) => raft.lastIndex - raft.matchIndex(this.cluster.node(3).nodeId) < 3)
  }

  async create(kind: keyof typeof kinds, rowCount: number): Promise<Keyspace<unknown>> {
    const dure = this.cluster.open(1)
    const options = kinds[kind]
    if (options !== undefined) await dure.createKeyspace('rows', options)
    const rows = dure.keyspace('rows')
    await this.write(rows, rowCount)
    return rows
  }

  async write(rows: Keyspace<unknown>, count: number): Promise<void> {
    for (let from = 0; from < count; from += 10) {
      await Promise.all(Array.from({ length: 10 }, (_, i) => rows.put(`k${from + i}`, value)))
      await this.cluster.sleep(50)
    }
  }

  restartSlowly(bytesPerSecond: number): void {
    const { cluster } = this
    for (const id of [1, 2])
      cluster.world.network.setBandwidth(cluster.process(id), cluster.process(3), bytesPerSecond)
    cluster.start(3)
  }
}

const everyKind = Object.keys(kinds) as (keyof typeof kinds)[]

test.for(everyKind)(
  '%s: a slow replica gets each byte about once, in bounded memory of its leader',
  (kind) => {
    const scene = new Scene()
    const { cluster } = scene
    return cluster.play(async () => {
      const rows = await scene.create(kind, 10)
      cluster.kill(3)
      await cluster.sleep(3_000)
      await scene.write(rows, 600)
      await cluster.sleep(3_000)
      const before = scene.sentBytes
      scene.restartSlowly(400 * KB)
      let writes = 0
      let logBytesMax = 0
      for (await cluster.sleep(500); !scene.isCaughtUp; await cluster.sleep(100)) {
        await rows.put(`k${writes++ % 600}`, value)
        for (const id of [1, 2])
          logBytesMax = Math.max(
            logBytesMax,
            scene.groups(id).reduce((sum, { raft }) => sum + raft.logBytes, 0),
          )
        expect(writes).toBeLessThan(1_200)
      }
      expect(writes).toBeGreaterThan(100)
      expect(scene.sentBytes - before).toBeLessThan(1.15 * (600 + writes) * value.length)
      expect(logBytesMax).toBeLessThan(1.5 * MB)
      await cluster.sleep(5_000)
      for (const id of [1, 2]) expect(cluster.node(id).status.log_bytes).toBeLessThan(8 * MB)
    })
  },
)

test.for(everyKind)('%s: a replica that was away gets what it missed, and not the whole store', (kind) => {
  const scene = new Scene()
  const { cluster } = scene
  return cluster.play(async () => {
    const rows = await scene.create(kind, 600)
    for (const id of [1, 2])
      scene.groups(id)[0]!.table.diskSpace = () => ({
        freeBytes: 2 ** 35,
        sizeBytes: 2 ** 36,
        tablesBytes: 12 * MB,
      })
    cluster.kill(3)
    await cluster.sleep(3_000)
    await scene.write(rows, 150)
    await cluster.sleep(3_000)
    const before = scene.sentBytes
    scene.restartSlowly(400 * KB)
    await cluster.sleep(500)
    await cluster.until(() => scene.isCaughtUp)
    expect(scene.sentBytes - before).toBeLessThan(1.15 * 150 * value.length)
  })
})

test('a node that fetches its partitions over a slow path does not count as down', () => {
  const scene = new Scene()
  const { cluster } = scene
  return cluster.play(async () => {
    const rows = await scene.create('32 partitions', 10)
    cluster.kill(3)
    await cluster.sleep(3_000)
    await scene.write(rows, 600)
    scene.restartSlowly(200 * KB)
    const isDown = () => cluster.node(1).groups[0]!.stateMachine.keyspaces.memberHealth.down.length > 0
    await cluster.until(() => !isDown())
    await cluster.until(() => {
      expect(isDown()).toBe(false)
      return scene.isCaughtUp
    })
  })
})

test('a voter is not removed while writes would then wait for a node that is catching up', () => {
  const scene = new Scene()
  const { cluster } = scene
  return cluster.play(async () => {
    const rows = await scene.create('ordinary', 10)
    cluster.kill(3)
    await cluster.sleep(3_000)
    await scene.write(rows, 600)
    scene.restartSlowly(800 * KB)
    await cluster.sleep(2_000)
    const follower = cluster.node(1).status.state === 'leader' ? 2 : 1
    await cluster.members().remove(follower, { timeoutMs: 60_000 })
    expect(scene.isCaughtUp).toBe(true)
  })
})
