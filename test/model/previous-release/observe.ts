import type { Dure } from '../../../src/app/dure.ts'
import { sleep } from '../../../src/blocks/core/block-context.ts'
import type { Random } from '../../../src/runtime/random.ts'
import { SeededRandom } from '../../../src/runtime/seeded-random.ts'
import { Violation } from '../../support/guarantee.ts'
import { type Environment, virtualEnvironment } from '../../support/virtual-environment.ts'
import type { Feature } from '../harness/feature.ts'
import { readEffects } from '../harness/handler.ts'
import type { Scenario } from '../harness/scenario.ts'
import { ScenarioRun, show } from '../harness/scenario-run.ts'
import type { Call, World } from '../harness/world.ts'

/** Higher than the model's limit, because each delayed write takes an iteration. */
const ITERATIONS_MAX = 200_000
const WRITES = ['put', 'delete', 'commit', 'claim'] as const
/** Delays are compared only by these classes. No duration of a scenario or default of Dure is close to a limit. */
const DELAY_LIMITS_MINUTES = [7, 40, 300, 2_000]

/** What an application saw in one run of a scenario. */
export interface Observation {
  /** For example, `the calls of job 3` is `throws, returns`. */
  readonly facts: ReadonlyMap<string, string>
  readonly calls: readonly Call[]
  readonly trace: readonly string[]
}

/** A fact in which two versions differ. */
export interface Difference {
  readonly fact: string
  /** Its values under all timings. `none` means that the application did not see it. */
  readonly older: readonly string[]
  readonly newer: readonly string[]
}

/** Runs a scenario on a release. `timing` is the seed of everything that an application cannot rely on. */
export async function observe(
  release: typeof Dure,
  features: Readonly<Record<string, Feature>>,
  scenario: Scenario,
  timing: number,
): Promise<Observation> {
  const random = new SeededRandom(timing)
  await using environment = withJitter(
    virtualEnvironment({ seed: timing, iterationsMax: ITERATIONS_MAX }),
    random,
  )
  // Most work has ended by the next operation, so that operations seldom race with it.
  const paceMs = random.integer(60_000, 120_000)
  const run = new ScenarioRun(environment, features, { Dure: release, pauseMs: () => paceMs })
  const { world } = run
  const facts = new Map<string, string>()
  try {
    await run.play(scenario)
    for (const [name, state] of Object.entries(await run.finalStates()))
      facts.set(`the final state of ${name}`, show(state))
    for (const [name, count] of await environment.complete(readEffects(world.observer)))
      if (count > 0) facts.set(`the effects of ${name}`, `${count}`)
  } catch (error) {
    world.log(`the scenario fails: ${error}`)
    facts.set(FAILURE, error instanceof Violation ? error.guarantee : codeOf(error))
  }
  for (const [name, calls] of Map.groupBy(world.replies, ({ name }) => name))
    facts.set(`the results of ${name}`, calls.map(({ reply }) => show(reply)).join(', '))
  for (const [name, calls] of Map.groupBy(world.calls, ({ name }) => name)) {
    facts.set(`the calls of ${name}`, calls.map(describeCall).join(', '))
    facts.set(`the first call of ${name}`, describeStart(world, calls[0]!))
    // Ids and keys are generated, but whether a repeated call gets the same ones decides whether its effect repeats.
    facts.set(
      `the number of keys of ${name}`,
      `${new Set(calls.map(({ told }) => `${told.id} ${told.key}`)).size}`,
    )
  }
  return { facts, calls: world.calls, trace: [...world.trace] }
}

/** The name of the fact that is set if a call of the application throws, or if its work does not end. */
export const FAILURE = 'the failure of the scenario'

const codeOf = (error: unknown): string => (error as { code?: string }).code ?? String(error)

const describeCall = ({ told: { attempt }, outcome }: Call): string =>
  `${attempt === undefined ? '' : `attempt ${attempt} `}${outcome ?? 'never ends'}`

function describeStart({ operations }: World, { start, startMs }: Call): string {
  const at = operations.findLastIndex(({ line }) => line < start)
  if (at === -1) return 'before the operations'
  const minutes = DELAY_LIMITS_MINUTES.findLast((limit) => startMs - operations[at]!.atMs > limit * 60_000)
  return `${minutes ? `more than ${minutes} minutes` : 'soon'} after operation ${at + 1}`
}

/** Stretches or shortens every wait, and delays the writes of workers, so that each race can end either way. */
function withJitter(environment: Environment, random: Random): Environment {
  const stretch = 0.8 + 0.4 * random.next()
  const latencyMsMax = 3 ** random.integer(1, 5)
  return {
    ...environment,
    advance: (durationMs) => environment.advance(Math.round(durationMs * stretch)),
    async connect(name, onRequest) {
      const connection = await environment.connect(name, onRequest)
      const { store, runtime } = connection
      for (const method of name.startsWith('worker') ? WRITES : []) {
        const write = store[method] as (...request: unknown[]) => Promise<never>
        store[method] = async (...request: unknown[]) => {
          await sleep(runtime, random.integer(0, latencyMsMax))
          return write.apply(store, request)
        }
      }
      return connection
    },
  }
}
