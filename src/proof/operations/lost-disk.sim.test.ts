import { expect, test } from 'vitest'
import { isLong } from '../../../test/support/size.ts'
import { sleep } from '../../blocks/core/block-context.ts'
import { notReadyBecause } from '../../cluster/node/membership/readiness.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { nodeId } from '../../foundation/ids.ts'
import type { Simulation } from '../../runtime/simulated/simulation.ts'
import { crashingWorld, playToEnd } from './run-operations-seed.ts'
import { SimulatedOperator } from './simulated-operator.ts'

const seeds = (count: number): number[] => Array.from({ length: count }, (_, i) => i + 1)
const call = { timeoutMs: 20_000 }
const key = utf8('orders\0o-1')
const REFUSED = /knows it as a member with another one.*dure member replace OLD NEW/

/** A cluster whose nodes keep `--initialize` or `--join` at every start. */
class Scene {
  readonly operator: SimulatedOperator
  /** The reason of each node that has stopped by itself. */
  readonly stopped = new Map<string, string>()

  constructor(world: Simulation, founders: readonly number[]) {
    this.operator = new SimulatedOperator(world)
    this.operator.nodes.members = founders.map(nodeId)
    world.onAbort(({ name }, { message }) => this.stopped.set(name, message))
  }

  get hasLeader(): boolean {
    return this.operator.nodes.running.some(({ status }) => status.state === 'leader')
  }

  async start(...nodes: readonly number[]): Promise<void> {
    for (const node of nodes) await this.operator.nodes.startWith(nodeId(node), 'initialize')
  }

  async loseDisk(node: number): Promise<void> {
    await this.operator.kill(node)
    this.operator.nodes.wipe(node)
  }

  pause(delayMs: number): Promise<void> {
    return sleep(this.operator.runtime, delayMs)
  }

  async write(): Promise<void> {
    await using store = (await this.operator.connect()).store
    await store.put(key, utf8('paid'), call)
  }

  async expectWrite(): Promise<void> {
    await using store = (await this.operator.connect()).store
    expect(text((await store.get(key, call)).value!)).toBe('paid')
  }

  async expectRefused(node: number): Promise<void> {
    await this.pause(3_000)
    expect(Object.fromEntries(this.stopped)).toEqual({ [`node ${node}`]: expect.stringMatching(REFUSED) })
    this.stopped.clear()
    await this.operator.kill(node)
  }
}

async function simulate(seed: number, founders: readonly number[], play: (scene: Scene) => Promise<void>) {
  const world = crashingWorld(seed)
  const scene = new Scene(world, founders)
  const error = await playToEnd(world, () => play(scene))
  if (error !== undefined) throw error
  expect([...scene.stopped]).toEqual([])
}

test('a founder that has lost its disk is refused by a lagging peer, and can be replaced', () =>
  simulate(1, [1, 2, 3], async (scene) => {
    await scene.start(1, 2, 3)
    await scene.pause(3_000)
    await scene.operator.kill(2)
    await scene.write()
    await scene.operator.kill(1)
    await scene.loseDisk(3)
    await scene.start(2)
    for (const flag of ['initialize', 'initialize', 'join'] as const) {
      await scene.operator.nodes.startWith(nodeId(3), flag)
      await scene.expectRefused(3)
      expect(scene.hasLeader).toBe(false)
    }
    await scene.start(1)
    await scene.operator.replace(3, 4)
    await scene.expectWrite()
  }))

test('a majority that has lost its disks does not found the cluster again', () =>
  simulate(1, [1, 2, 3], async (scene) => {
    await scene.start(1, 2, 3)
    await scene.write()
    await scene.operator.kill(1)
    for (const node of [2, 3]) await scene.loseDisk(node)
    await scene.start(2, 3)
    await scene.pause(5_000)
    expect(scene.hasLeader).toBe(false)
    await scene.operator.kill(2)
    await scene.start(1)
    await scene.expectRefused(3)
  }))

test('a cluster forms only once all founders have met, and a disk may be lost before that', () =>
  simulate(1, [1, 2, 3], async (scene) => {
    await scene.start(3, 1)
    await scene.pause(5_000)
    expect(scene.hasLeader).toBe(false)
    await scene.loseDisk(3)
    await scene.pause(3_000)
    await scene.start(2, 3)
    await scene.write()
  }))

test('calls, the status and the readiness name the founder that is missing', () =>
  simulate(1, [1, 2, 3], async (scene) => {
    await scene.start(1, 2)
    await scene.pause(1_000)
    const reason = /node [12] is waiting for admission, [^;]*founders have met: start node 3/
    await expect(scene.write()).rejects.toThrow(reason)
    for (const { status } of scene.operator.nodes.running) {
      expect(status.system_group.warning).toMatch(reason)
      expect(notReadyBecause(status)).toMatch(reason)
    }
    await scene.start(3)
    await scene.write()
    await scene.pause(1_000)
    for (const { status } of scene.operator.nodes.running) expect(status.not_admitted).toBeUndefined()
  }))

test.each(seeds(isLong ? 200 : 20))(
  'founders start in any order, and crash while they meet (seed %i)',
  (seed) =>
    simulate(seed, [1, 2, 3], async (scene) => {
      const { random } = scene.operator.runtime
      const startAndCrash = async (node: number): Promise<void> => {
        await scene.pause(random.integer(0, 100))
        for (let crashes = random.integer(0, 3); crashes > 0; crashes--) {
          // Not awaited, because the crash may come before the node has opened.
          void scene.start(node)
          await scene.pause(random.integer(0, 150))
          await scene.operator.kill(node)
        }
        await scene.start(node)
      }
      await Promise.all([1, 2, 3].map(startAndCrash))
      await scene.write()
      await scene.pause(1_000)
      const lost = random.integer(1, 3)
      await scene.loseDisk(lost)
      await scene.start(lost)
      await scene.expectRefused(lost)
      await scene.expectWrite()
    }),
)

test.each(['learner', 'voter'])('a %s that has joined may restart, but not on another disk', (role) =>
  simulate(1, [1, 2, 3], async (scene) => {
    const { operator } = scene
    await scene.start(1, 2, 3)
    await scene.write()
    await (role === 'voter' ? operator.add(4) : operator.addLearner(4))
    await scene.pause(1_000)
    await operator.kill(4)
    await operator.nodes.startWith(nodeId(4), 'join')
    await scene.pause(1_000)
    expect(operator.nodes.running[3]!.status.leader_id).not.toBeNull()
    await scene.loseDisk(4)
    await operator.nodes.startWith(nodeId(4), 'join')
    await scene.expectRefused(4)
  }),
)

test('the only founder of a cluster that has grown stops when a member reaches its new disk', () =>
  simulate(1, [1], async (scene) => {
    const { nodes } = scene.operator
    await scene.start(1)
    await scene.write()
    for (const node of [2, 3]) await scene.operator.add(node)
    await scene.pause(1_000)
    await scene.loseDisk(1)
    const { members } = nodes
    nodes.members = [nodeId(1)]
    await scene.start(1)
    nodes.members = members
    await scene.expectRefused(1)
    await scene.expectWrite()
  }))

// Like those of an older release, restored directories have no ids.
test('a member of a restored cluster is refused on a new disk', () =>
  simulate(1, [1, 2, 3], async (scene) => {
    await scene.start(1, 2, 3)
    await scene.write()
    await scene.operator.backup({ allowIncomplete: false })
    await scene.operator.restore(3)
    await scene.loseDisk(3)
    await scene.start(3)
    await scene.expectRefused(3)
    await scene.operator.replace(3, 4)
    await scene.expectWrite()
  }))
