import { inspect } from 'node:util'
import * as fc from 'fast-check'
import { type Failure, Violation } from '../support/guarantee.ts'
import { type Environment, virtualEnvironment } from '../support/virtual-environment.ts'
import { attempts } from './attempts/application.ts'
import { backlogs } from './backlogs/application.ts'
import { blobs } from './blobs/application.ts'
import { cache } from './cache/application.ts'
import { computing } from './computing/application.ts'
import { defaults } from './defaults/application.ts'
import { guard } from './guard/application.ts'
import type { Feature } from './harness/feature.ts'
import { recentScenarios } from './harness/recent.ts'
import type { Scenario } from './harness/scenario.ts'
import { ScenarioRun, show } from './harness/scenario-run.ts'
import { indexes } from './indexes/application.ts'
import { jobs } from './jobs/application.ts'
import {
  busyKeysSetup,
  deadLettersOperation,
  deadLettersSetup,
  laterAddsOperation,
  laterAddsSetup,
} from './jobs/generator.ts'
import { burstsOperation, burstsSetup } from './jobs/outcome-pages.ts'
import { keyControlsOfJobs, keyControlsOfSagas } from './key-controls/application.ts'
import { projectionDeploys } from './projection-deploys/application.ts'
import { projections } from './projections/application.ts'
import { reservations } from './reservation/application.ts'
import { sagaEdits } from './saga-edits/application.ts'
import { sagaEndings } from './saga-endings/application.ts'
import { runScenario } from './saga-messages/run-scenario.ts'
import { runProgram } from './saga-replay/run-program.ts'
import { sagaUndo } from './saga-undo/application.ts'
import { sagas } from './sagas/application.ts'
import { schedules } from './schedules/application.ts'
import { topics } from './topics/application.ts'

/** The features of a scenario, by the last digit of its seed. Few at a time, so that operations meet each other. */
const MIXES: readonly Record<string, Feature>[] = [
  { jobs, sagas, schedules, topics },
  { jobs },
  { jobs },
  { jobs },
  { jobs },
  { sagas },
  { sagas },
  { sagas },
  { schedules },
  { topics },
]

/** Stands for the generated saga programs, which have a runner of their own. */
const SAGA_REPLAY: Record<string, Feature> = {}
/** Stands for the generated message loops, which have one too. */
const SAGA_MESSAGES: Record<string, Feature> = {}
const SAGA_MESSAGES_SEEDS = 500
/** Its scenarios retry for days, which is costly. */
const DEFAULTS: Record<string, Feature> = { defaults }

/** Features that run alone. Each has its own million of seeds, so adding one changes no other scenario. */
const SOLOS: readonly Record<string, Feature>[] = [
  { reservations },
  { indexes },
  { guard },
  { projections },
  { cache },
  { blobs },
  { sagaEdits },
  SAGA_REPLAY,
  { projectionDeploys },
  { jobs: { ...jobs, setup: busyKeysSetup } },
  { jobs: { ...jobs, setup: deadLettersSetup, operation: deadLettersOperation, prefersDefaults: false } },
  DEFAULTS,
  { attempts },
  SAGA_MESSAGES,
  { computing },
  { sagaUndo },
  { keyControlsOfJobs },
  { keyControlsOfSagas },
  { jobs: { ...jobs, setup: laterAddsSetup, operation: laterAddsOperation } },
  { sagaEndings },
  { jobs: { ...jobs, setup: burstsSetup, operation: burstsOperation } },
  { backlogs },
]
const MILLION = 1_000_000

const featuresOf = (seed: number): Record<string, Feature> =>
  SOLOS[Math.floor(seed / MILLION) - 1] ?? MIXES[seed % MIXES.length]!

/**
 * Adds a seed of each solo feature for every fifth seed of a range, but of the defaults for every 16th, and of the message
 * loops for each of the first 500.
 */
export function withSoloSeeds(seeds: readonly number[]): number[] {
  const range = seeds.filter((seed) => seeds.length > 1 && seed < MILLION)
  const every = (step: number): number[] =>
    range.filter((seed) => seed % step === 0).map((seed) => seed / step)
  const first = range.filter((seed) => seed <= SAGA_MESSAGES_SEEDS)
  const solos = SOLOS.flatMap((solo, at) =>
    (solo === SAGA_MESSAGES ? first : every(solo === DEFAULTS ? 16 : 5)).map(
      (seed) => (at + 1) * MILLION + seed,
    ),
  )
  return [...seeds, ...solos]
}

/** Returns the first seeds that use the same features as this one. */
export function seedsLike(seed: number, count: number): number[] {
  const names = (each: number): string => Object.keys(featuresOf(each)).join()
  const all = Array.from({ length: count * MIXES.length }, (_, at) => seed - (seed % MILLION) + at + 1)
  return all.filter((each) => names(each) === names(seed)).slice(0, count)
}

interface SeedOptions {
  readonly createEnvironment?: () => Environment
  /** Replaces the features and the scenarios that the number of the seed selects. */
  readonly drawn?: { readonly features: Record<string, Feature>; readonly scenarios: fc.Arbitrary<Scenario> }
  /** How many smaller scenarios to try after a failure. */
  readonly shrinkRuns?: number
}

/** Runs the scenario of a seed. If it fails, returns the smallest scenario found that violates the same guarantee. */
export async function runSeed(
  seed: number,
  { createEnvironment = virtualEnvironment, drawn, shrinkRuns = 400 }: SeedOptions = {},
): Promise<Failure | undefined> {
  const features = drawn?.features ?? featuresOf(seed)
  if (features === SAGA_REPLAY) return runProgram(seed, shrinkRuns)
  if (features === SAGA_MESSAGES) return runScenario(seed, shrinkRuns)
  let failure: Failure | undefined
  let runs = 0
  const property = fc.property(drawn?.scenarios ?? recentScenarios(features), async (scenario) => {
    if (runs++ > shrinkRuns) return true
    await using environment = createEnvironment()
    const run = new ScenarioRun(environment, features)
    try {
      await run.run(scenario)
      return true
    } catch (error) {
      const guarantee = error instanceof Violation ? error.guarantee : 'valid calls succeed'
      if (failure !== undefined && failure.guarantee !== guarantee) return true
      const lines = [
        error instanceof Violation ? error.message : inspect(error),
        `DURE_SEED=${seed}, ${scenario.workers} workers, around ${scenario.around ?? 'is not set'}, ${show(scenario.setups)}`,
        ...run.world.trace,
      ]
      failure = { guarantee, report: lines.join('\n') }
      return false
    }
  })
  try {
    await fc.assert(property, { seed, numRuns: 1, plugins: [fc.unbiased()] })
  } catch (error) {
    // A violation is already in `failure`, with its trace.
    if (failure === undefined) throw error
  }
  return failure
}
