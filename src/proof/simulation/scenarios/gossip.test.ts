import { expect, test } from 'vitest'
import { type NodeId, nodeId } from '../../../foundation/ids.ts'
import { type Liveness, Swim, type SwimEvent, TICK_MS } from '../../../protocols/gossip/swim.ts'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import { testSeeds } from './testing/test-seeds.ts'

// Use a fixed seed. SWIM meets its time bounds only with high probability, so random seeds would make these tests
// flaky.
const seeds = testSeeds(process.env.DURE_SEED, [1])
const STEP_MS = 10
const [one, two] = [nodeId(1), nodeId(2)]

/** SWIM protocol cores on a network that delays, reorders and loses messages. */
class Swarm {
  readonly ids: readonly NodeId[]
  readonly cores = new Map<NodeId, Swim>()
  /** Nodes that neither tick nor receive messages. */
  readonly stopped = new Set<NodeId>()
  /** For each liveness state, the nodes that some peer has reported to be in that state at any time. */
  readonly called = { alive: new Set<NodeId>(), suspect: new Set<NodeId>(), dead: new Set<NodeId>() }
  isCut: (from: NodeId, to: NodeId) => boolean = () => false
  loss = 0
  messages = 0
  readonly #random: SeededRandom
  readonly #due: (() => void)[][] = Array.from({ length: 5 }, () => [])
  #nowMs = 0

  constructor(size: number, seed: number) {
    this.#random = new SeededRandom(seed)
    this.ids = Array.from({ length: size }, (_, i) => nodeId(i + 1))
    for (const id of this.ids) this.restart(id)
  }

  restart(id: NodeId): void {
    this.stopped.delete(id)
    this.cores.set(id, new Swim(id, () => this.#random.next()))
    this.step(id, { type: 'members', members: this.ids })
  }

  step(id: NodeId, event: SwimEvent): void {
    if (this.stopped.has(id)) return
    for (const effect of this.cores.get(id)!.step(event)) {
      if (effect.type === 'changed') this.called[effect.liveness].add(effect.node)
      else if (!this.isCut(id, effect.to) && this.#random.next() >= this.loss) {
        this.messages++
        const { to, message } = effect
        this.#due[this.#random.integer(0, 4)]!.push(() => this.step(to, { type: 'received', message }))
      }
    }
  }

  run(seconds: number): void {
    for (const endMs = this.#nowMs + seconds * 1_000; this.#nowMs < endMs; this.#nowMs += STEP_MS) {
      this.#due.push([])
      for (const deliver of this.#due.shift()!) deliver()
      for (const id of this.ids)
        if ((this.#nowMs + id * STEP_MS) % TICK_MS === 0) this.step(id, { type: 'tick' })
    }
  }

  /** Returns the liveness states that the nodes in `of` report for the nodes in `about`. */
  opinions(about: readonly NodeId[], of = this.ids): (Liveness | undefined)[] {
    const all = of.flatMap((id) =>
      about.filter((other) => other !== id).map((other) => this.cores.get(id)!.view.get(other)?.liveness),
    )
    return [...new Set(all)]
  }
}

const cases = (...sizes: number[]) => sizes.flatMap((size) => seeds.map((seed) => ({ size, seed })))

test.for(cases(5, 200))(
  '$size nodes find a crash and a restart, at two messages a second each (seed $seed)',
  ({ size, seed }) => {
    const swarm = new Swarm(size, seed)
    swarm.run(5)
    expect(swarm.messages / size / 5).toBeLessThan(2.5)
    swarm.loss = 0.05
    swarm.stopped.add(one)
    swarm.run(20)
    expect(swarm.opinions([one])).toEqual(['dead'])
    swarm.restart(one)
    swarm.run(5)
    expect(swarm.opinions([one])).toEqual(['alive'])
    expect([...swarm.called.dead]).toEqual([one])
  },
)

test.for(cases(5, 200))(
  '$size nodes see each other as alive again after a network partition heals (seed $seed)',
  ({ size, seed }) => {
    const swarm = new Swarm(size, seed)
    const few = size * 0.4
    const [left, right] = [swarm.ids.slice(0, few), swarm.ids.slice(few)]
    swarm.isCut = (from, to) => from <= few !== to <= few
    // Wait long enough for the slowest node. The partition drops about half of the early gossip, so some nodes suspect
    // the other side only after a full state exchange, and must then wait for the suspicion timeout.
    swarm.run(75)
    expect([swarm.opinions(left, right), swarm.opinions(right, left)]).toEqual([['dead'], ['dead']])
    expect([swarm.opinions(left, left), swarm.opinions(right, right)]).toEqual([['alive'], ['alive']])
    swarm.isCut = () => false
    swarm.run(35)
    expect(swarm.opinions(swarm.ids)).toEqual(['alive'])
  },
)

test.for(seeds)('a link that fails in one direction raises no suspicion (seed %i)', (seed) => {
  const swarm = new Swarm(5, seed)
  swarm.isCut = (from, to) => from === one && to === two
  swarm.run(60)
  expect([...swarm.called.suspect]).toEqual([])
})

test.for(seeds)('a node that pauses is suspected, and refutes it (seed %i)', (seed) => {
  const swarm = new Swarm(10, seed)
  swarm.stopped.add(one)
  for (let i = 0; i < 20 && !swarm.called.suspect.has(one); i++) swarm.run(1)
  expect([...swarm.called.suspect]).toEqual([one])
  swarm.stopped.delete(one)
  swarm.run(10)
  expect([...swarm.called.dead]).toEqual([])
  expect(swarm.opinions([one])).toEqual(['alive'])
})

test.for(seeds)('rumours do not bring a removed member back (seed %i)', (seed) => {
  const swarm = new Swarm(5, seed)
  swarm.stopped.add(one)
  // Only node 2 learns that node 1 was removed. The other nodes keep gossiping that node 1 is suspect.
  swarm.step(two, { type: 'members', members: swarm.ids.slice(1) })
  swarm.run(15)
  expect([...swarm.called.suspect]).toEqual([one])
  expect(swarm.opinions([one], [two])).toEqual([undefined])
})
