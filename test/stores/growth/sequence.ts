// Draws what happens to the stores. A seed fixes the steps, but not their timing against the application.
import { SeededRandom } from '../../../src/runtime/seeded-random.ts'

export const SERVERS = ['a', 'b', 'c'] as const
export const STORES = [0, 1, 2] as const
export const STAGES = ['copying', 'verifying', 'opening', 'cleaning'] as const
const SIDES = ['source', 'target'] as const
const EPISODES = 3

/** A step of a move, at which the mover can be stopped. */
export type Stage = (typeof STAGES)[number]
export type Side = (typeof SIDES)[number]

export type Fault =
  | { readonly kind: 'none' }
  /** One mover is killed at each of these stages. */
  | { readonly kind: 'kill movers'; readonly at: readonly Stage[] }
  /** A worker is killed too. The server restarts with all its commits. */
  | { readonly kind: 'kill server'; readonly at: Stage; readonly side: Side }
  | { readonly kind: 'stall'; readonly at: Stage }
  | { readonly kind: 'migration'; readonly at: Stage | 'start' }
  /** The standby receives nothing after `at`, and is promoted after the move. */
  | { readonly kind: 'failover'; readonly at: Stage | 'start'; readonly side: Side }

/** Servers are named by their distance in `SERVERS` from the one that has the store, because a repair can move it. */
type Route =
  | { readonly kind: 'grow' }
  | { readonly kind: 'move'; readonly store: number; readonly distance: number }
  | { readonly kind: 'shrink'; readonly store: number; readonly distances: readonly number[] }

export type MoveStep = Route & { readonly acceptDifferences: boolean; readonly fault: Fault }

/** All servers but one go down, the operator reopens the store on that one, and the others return one by one. */
export interface OutageStep {
  readonly kind: 'outage'
  readonly store: number
  /** The server that stays up. At 0, the store is open there, and reopening it is needless. */
  readonly distance: number
  /** That server is restored from the latest dump, so it has no kept copy, but one that it takes for the store. */
  readonly isRestored: boolean
  /** A server that only refuses connections does not restart, so an idle process does not notice its outage. */
  readonly how: 'refuse' | 'kill'
  readonly returnsInReverse: boolean
}

export type Step =
  | MoveStep
  | OutageStep
  | { readonly kind: 'migrate' | 'dump' | 'prune' }
  /** Restores a server of the latest move. The application gets the database before or after the repair. */
  | { readonly kind: 'restore'; readonly side: Side; readonly connectsFirst: boolean }

/** The stores grow from two servers to three, go through some episodes, and shrink to two servers or one. */
export function drawSequence(seed: number): Step[] {
  const random = new SeededRandom(seed)
  const grow: Step = { kind: 'grow', acceptDifferences: random.chance(0.5), fault: drawKilledMovers(random) }
  const episodes = Array.from({ length: EPISODES }, () =>
    random.pick([drawDeploy, drawFailover, drawRestore])(random),
  )
  const shrink: Step = {
    kind: 'shrink',
    store: random.pick(STORES),
    distances: random.pick([[0], [0, 1]]),
    acceptDifferences: random.chance(0.5),
    fault: drawLosslessFault(random),
  }
  for (let count = random.pick([1, 1, 2]); count > 0; count--)
    episodes.splice(random.integer(0, episodes.length), 0, drawOutage(random))
  return [grow, ...episodes.flat(), shrink]
}

/** The store leaves kept copies on up to two servers, and is reopened on any server of that chain. */
function drawOutage(random: SeededRandom): Step[] {
  const move = drawMove(random, { kind: 'none' })
  const hops = random.pick([1, 2, 2])
  const hopsBack = random.chance(0.1) ? 0 : random.pick([1, hops, hops])
  const isRestored = hopsBack === hops && random.chance(0.3)
  const outage: Step = {
    kind: 'outage',
    store: move.store,
    distance: (hopsBack * (SERVERS.length - move.distance)) % SERVERS.length,
    isRestored,
    how: random.chance(0.3) ? 'kill' : 'refuse',
    returnsInReverse: random.chance(0.5),
  }
  return [...(isRestored ? [{ kind: 'dump' } as const] : []), ...Array<Step>(hops).fill(move), outage]
}

function drawDeploy(random: SeededRandom): Step[] {
  const move = drawMove(random, { kind: 'migration', at: random.pick(['start', ...STAGES] as const) })
  return random.chance(0.5) ? [move] : [move, { kind: 'dump' }, { kind: 'prune' }]
}

function drawFailover(random: SeededRandom): Step[] {
  const at = random.chance(0.5) ? 'start' : random.pick(STAGES)
  return [drawMove(random, { kind: 'failover', at, side: random.pick(SIDES) })]
}

function drawRestore(random: SeededRandom): Step[] {
  const side = random.pick(SIDES)
  const move = drawMove(random, random.chance(0.3) ? drawLosslessFault(random) : { kind: 'none' })
  const steps: Step[] = [{ kind: 'dump' }]
  if (random.chance(0.5)) steps.push({ kind: 'prune' })
  if (random.chance(0.3)) steps.push({ kind: 'migrate' })
  if (random.chance(0.4)) steps.push({ ...drawMove(random, { kind: 'none' }), store: move.store })
  steps.push(move)
  return [...steps, { kind: 'restore', side, connectsFirst: random.chance(0.5) }]
}

const drawMove = (random: SeededRandom, fault: Fault) => ({
  kind: 'move' as const,
  store: random.pick(STORES),
  distance: random.integer(1, SERVERS.length - 1),
  acceptDifferences: random.chance(0.5),
  fault,
})

function drawLosslessFault(random: SeededRandom): Fault {
  const at = random.pick(STAGES)
  if (random.chance(0.6)) return { kind: 'kill server', at, side: random.pick(SIDES) }
  return random.chance(0.7) ? { kind: 'stall', at } : drawKilledMovers(random)
}

/** A second mover finds something to move only if the first has died before the decision. */
function drawKilledMovers(random: SeededRandom): Fault {
  const undecided = random.chance(0.2) ? [random.pick(['copying', 'verifying'] as const)] : []
  return { kind: 'kill movers', at: [...undecided, random.pick(STAGES)] }
}
