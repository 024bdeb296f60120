import { checkNames, type Names } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { ForbiddenCalls } from '../node/forbidden-calls.ts'
import { UnhandledRejections } from '../node/unhandled-rejections.ts'
import { SeededRandom } from '../seeded-random.ts'
import { type FaultPlan, noFaults, swarmFaults } from './faults.ts'
import { SimulatedWorld } from './simulated-world.ts'
import { Simulation } from './simulation.ts'

export interface SimulateOptions {
  /** The one seed to run, for example to replay a failure. */
  readonly seed?: number
  /** A list of seeds to run in sequence, or a number n to run seeds 1 to n (default 1). */
  readonly seeds?: number | readonly number[]
  /** The length of the fault phase in virtual time (default 10,000 ms). The scenario may end earlier or later. */
  readonly durationMs?: number
  /** A scenario fails if it has not ended after this much virtual time (default: `durationMs` plus 60,000 ms). */
  readonly limitMs?: number
  /**
   * With `swarm`, the default, each seed determines which faults occur and how severe they are. `none` injects no
   * faults, and a `FaultPlan` chooses them.
   */
  readonly faults?: 'none' | 'swarm' | FaultPlan
  /** Describes a network message in a few words, for the event diagram of a failure. */
  readonly describeMessage?: (message: Uint8Array) => string
  /** Returns instructions for replaying a failing seed, for example a command. */
  readonly replay?: (seed: number) => string
}

const optionNames: Names<SimulateOptions> = {
  seed: 'number',
  seeds: ['number', 'object'],
  durationMs: 'number',
  limitMs: 'number',
  faults: true,
  describeMessage: 'function',
  replay: 'function',
}

export interface SimulatedRun {
  readonly seed: number
  /** A hash of all events of the run. If it differs between two runs of one seed, the code is not deterministic. */
  readonly traceHash: string
  readonly eventCount: number
  readonly virtualMs: number
}

let isRunning = false

/**
 * Runs a scenario in a simulated world, once for each seed.
 *
 * ```ts
 * await simulate({ seeds: 100, durationMs: 30_000 }, async (world) => {
 *   world.spawn('server', (runtime) => new CounterServer(runtime), { nodeId: 1 })
 *   const client = world.spawn('client', (runtime) => new CounterClient(runtime, 'node/1'))
 *   await client.service.increment()
 *   await world.faultsOver()
 *   assert.equal(await client.service.read(), 1)
 * })
 * ```
 *
 * Throws a `SimulationError` for the first seed that fails: the scenario threw, a service threw, a rejection was not
 * handled, time ran out, or the code called a nondeterministic API (`Date.now`, timers, `Math.random`, `fetch` …),
 * which throws immediately and names the replacement. The error holds the seed, the virtual time, and the last events.
 */
export async function simulate(
  options: SimulateOptions,
  scenario: (world: SimulatedWorld) => Promise<void>,
): Promise<readonly SimulatedRun[]> {
  checkNames('the options of a simulation', options, optionNames)
  if (isRunning) {
    throw new DureError(
      'invalid',
      'a simulation is already running in this process; await it before you start the next one',
    )
  }
  isRunning = true
  try {
    const runs: SimulatedRun[] = []
    for (const seed of seedsOf(options)) runs.push(await runSeed(seed, options, scenario))
    return runs
  } finally {
    isRunning = false
  }
}

function seedsOf(options: SimulateOptions): readonly number[] {
  if (options.seed !== undefined) return [options.seed]
  const seeds = options.seeds ?? 1
  if (typeof seeds === 'object') return seeds
  // Validate the count: NaN would run no seeds and pass, and a string would be iterated character by character.
  if (Number.isSafeInteger(seeds) && seeds >= 0) return Array.from({ length: seeds }, (_, i) => i + 1)
  throw new DureError('invalid', `seeds is ${described(seeds)}: pass a whole number, or an array of seeds`)
}

async function runSeed(
  seed: number,
  options: SimulateOptions,
  scenario: (world: SimulatedWorld) => Promise<void>,
): Promise<SimulatedRun> {
  const durationMs = options.durationMs ?? 10_000
  const limitMs = options.limitMs ?? durationMs + 60_000
  const simulation = new Simulation({
    seed,
    faults: planOf(options.faults ?? 'swarm', seed),
    replay: options.replay?.(seed) ?? `call simulate with { seed: ${seed} } and the same options`,
    ...(options.describeMessage === undefined ? {} : { describeMessage: options.describeMessage }),
  })
  const faultsOver = new Promise<void>((resolve) => {
    simulation.unleash({ untilMs: durationMs })
    simulation.after(durationMs, resolve)
  })
  const doors = new ForbiddenCalls()
  const rejections = new UnhandledRejections()
  let end: { readonly error?: unknown } | undefined

  simulation.after(0, () => {
    // An async wrapper, so that a synchronous throw is handled like a rejection.
    const run = async (): Promise<void> => scenario(new SimulatedWorld(simulation, faultsOver))
    run().then(
      () => {
        end = {}
      },
      (error: unknown) => {
        end = { error }
      },
    )
  })
  rejections.watch()
  const over = (): boolean =>
    end !== undefined || doors.violation !== undefined || rejections.first !== undefined
  try {
    await simulation.runAwaiting(over, { withinMs: limitMs }, doors)
  } catch (error) {
    // Wrap the error, such as one from a forbidden `Date.now` call, with the seed and the last events.
    throw simulation.failure(error)
  } finally {
    await rejections.stop()
  }
  if (doors.violation !== undefined) throw simulation.failure(doors.violation)
  if (end !== undefined && 'error' in end) throw simulation.failure(end.error)
  if (rejections.first !== undefined) throw simulation.failure(rejections.first.reason)
  if (end === undefined) throw simulation.failure(unfinished(simulation, limitMs))
  return {
    seed,
    traceHash: simulation.traceHash,
    eventCount: simulation.eventCount,
    virtualMs: simulation.nowMs,
  }
}

function planOf(faults: 'none' | 'swarm' | FaultPlan, seed: number): FaultPlan {
  switch (faults) {
    case 'none':
      return noFaults()
    case 'swarm':
      return swarmFaults(new SeededRandom(seed).fork('faults'))
    default:
      if (typeof faults === 'object') return faults
      throw new DureError('invalid', `faults is ${described(faults)}: use 'none', 'swarm' or a plan`)
  }
}

function unfinished(simulation: Simulation, limitMs: number): DureError {
  return new DureError(
    'timeout',
    `the scenario did not end within ${limitMs} ms of virtual time; the time is now ${simulation.nowMs.toFixed(3)} ms. It may await a call of a process that crashed (such a call never settles), or something outside the simulation`,
  )
}
