import type { SeededRandom } from '../../../../src/runtime/seeded-random.ts'
import type { Exit } from '../deployment.ts'
import { MINUTE_MS, type Scenario, SECOND_MS, times } from '../workload.ts'

/** No release lists `discount`, so only an operator can make the loop yield it. */
export type Name = 'add' | 'checkout' | 'discount' | 'remove' | 'view'

/** The `wide` release can replay every run, and accepts every message. A deploy may go in either direction. */
export type Release = 'narrow' | 'wide'

export interface Program {
  /** How the narrow release differs. */
  readonly edit: 'added exit' | 'fewer names' | 'shorter generations' | 'stricter schema'
  readonly first: Release
  /** After this many messages, the run continues as new. */
  readonly generationSize: number
  readonly isInRace: boolean
  readonly hasWaitMs: boolean
  readonly hasUndo: boolean
  readonly stepMs: number
  /** With more than one, a stuck run also retries by itself. */
  readonly attempts: number
}

export interface Send {
  readonly kind: 'send'
  readonly name: Name
  readonly via: 'ask' | 'impatient keyed ask' | 'keyed ask' | 'keyed send' | 'send'
  /** Whether the stricter schema refuses it. */
  readonly isLarge?: boolean
  /** Whether its step fails until an operator repairs the run. */
  readonly fails?: boolean
}

export type Operation =
  | Send
  /** An operator skips the turn that the loop waits for, and supplies its message. */
  | { readonly kind: 'supply'; readonly name: Name }
  | { readonly kind: 'repeat'; readonly question: number }
  | { readonly kind: 'wait'; readonly durationMs: number }
  /** Without `exit`, an old worker stays beside the new one. */
  | { readonly kind: 'deploy'; readonly release: Release; readonly exit: Exit | undefined }
  | { readonly kind: 'down'; readonly exit: Exit }
  | { readonly kind: 'retry from'; readonly step: number; readonly keepMessages: boolean }
  /** `settle` completes the deploy, retries failed steps, and waits until the run must have caught up. */
  | { readonly kind: 'accept' | 'cancel' | 'flood' | 'restart' | 'retry' | 'settle' | 'skip' }

/** A flood costs about as much as twenty other scenarios. */
const FLOOD_CHANCE = 0.012

export function generate(random: SeededRandom): Scenario<Program, Operation> {
  const edit = random.pick([
    ...(['fewer names', 'fewer names', 'fewer names', 'stricter schema', 'stricter schema'] as const),
    ...(['shorter generations', 'added exit'] as const),
  ])
  const program: Program = {
    edit,
    first: random.pick(['narrow', 'wide'] as const),
    generationSize: random.pick([4, 7, 50]),
    isInRace: random.chance(0.3),
    hasWaitMs: random.chance(0.5),
    // Code that no longer reaches a step with an `undo` holds the run, even with `acceptChanges`.
    hasUndo: edit !== 'shorter generations' && random.chance(0.7),
    stepMs: random.pick([0, 0, 50, 2_000]),
    attempts: random.pick([1, 1, 2]),
  }
  const episodes = times(random.integer(4, 9), () => [...traffic(random), ...episode(random)])
  if (random.chance(FLOOD_CHANCE))
    episodes.splice(random.integer(1, episodes.length), 0, [
      { kind: 'flood' },
      ...times(3, () => repeat(random)),
    ])
  if (edit === 'added exit' || random.chance(0.3))
    episodes.push([
      { ...send(random), name: 'checkout' },
      ...traffic(random),
      deploy(random),
      wait(random),
      ...episode(random),
    ])
  const operations = episodes.flat()
  if (random.chance(0.4))
    operations.splice(random.integer(0, operations.length), 0, {
      kind: 'supply',
      name: random.pick(['add', 'discount', 'discount', 'remove'] as const),
    })
  return { program, operations }
}

/** Operations that follow each other in practice. Independent draws would rarely find a run that needs a repair. */
function episode(random: SeededRandom): Operation[] {
  const maybe = (operation: Operation): Operation[] => (random.chance(0.3) ? [operation] : [])
  const rollOut = (): Operation[] => [deploy(random), ...traffic(random), { kind: 'settle' }]
  const failure = (): Operation[] => [
    { ...send(random), fails: true },
    ...traffic(random),
    wait(random),
    ...maybe(deploy(random)),
    repair(random),
  ]
  return random.pick<() => Operation[]>([
    () => [deploy(random), ...maybe(wait(random))],
    () => [...rollOut(), ...maybe(repair(random))],
    () => [...rollOut(), { kind: 'accept' }, ...traffic(random), { kind: 'settle' }],
    failure,
    failure,
    () => [
      { kind: 'down', exit: exit(random) },
      ...traffic(random),
      wait(random),
      ...maybe(repair(random)),
      deploy(random),
    ],
    () => [...maybe(deploy(random)), { kind: 'cancel' }, { kind: 'settle' }, { kind: 'restart' }],
  ])()
}

const traffic = (random: SeededRandom): Operation[] =>
  times(random.integer(1, 3), () => random.pick([send, send, send, send, repeat, wait])(random))

const send = (random: SeededRandom): Send => ({
  kind: 'send',
  name: random.pick(['add', 'add', 'remove'] as const),
  via: random.pick(['send', 'keyed send', 'ask', 'keyed ask', 'impatient keyed ask'] as const),
  isLarge: random.chance(0.3),
})

const repeat = (random: SeededRandom): Operation => ({ kind: 'repeat', question: random.integer(0, 3) })

const wait = (random: SeededRandom): Operation => ({
  kind: 'wait',
  durationMs: random.pick([3 * SECOND_MS, 20 * SECOND_MS, 90 * SECOND_MS, 12 * MINUTE_MS]),
})

const exit = (random: SeededRandom): Exit => random.pick(['close', 'close', 'kill'] as const)

const deploy = (random: SeededRandom): Operation => ({
  kind: 'deploy',
  release: random.pick(['narrow', 'wide'] as const),
  exit: random.chance(0.7) ? exit(random) : undefined,
})

const repair = (random: SeededRandom): Operation =>
  random.chance(0.6)
    ? { kind: 'retry from', step: random.integer(0, 99), keepMessages: random.chance(0.5) }
    : { kind: random.pick(['retry', 'skip'] as const) }
