import { Dure } from '../../../src/app/dure.ts'
import { type Commit, openRelease, releases } from '../../support/releases/release.ts'
import type { Scenario } from '../harness/scenario.ts'
import { show } from '../harness/scenario-run.ts'
import type { IntendedChange } from './intended.ts'
import { type Difference, FAILURE, type Observation, observe } from './observe.ts'
import { lackedBy } from './public-names.ts'
import { featuresOf, scenarioOf, without } from './scenarios.ts'

/** A fact that depends on the timing passes as a difference with a probability of at most 2 in 4 ** TIMINGS. */
const TIMINGS = 12

/** The versions that can be compared, oldest first. Earlier releases lack too much of what the model uses. */
const VERSIONS = [...releases.slice(releases.indexOf('d0fd73ef')), 'today'] as const
type Version = (typeof VERSIONS)[number]

interface Side {
  readonly version: Version
  readonly Dure: typeof Dure
}

async function loadSide(version: Version): Promise<Side> {
  return { version, Dure: version === 'today' ? Dure : (await openRelease(version).load()).Dure }
}

/** Runs the same scenarios on two versions of Dure. */
export class ReleasePair {
  readonly #sides: readonly [older: Side, newer: Side]
  readonly #isLacked: (path: string) => boolean
  readonly #intended: readonly IntendedChange[]

  /** `range` is, for example, `d0fd73ef..e9567fdc` or `e9567fdc..today`. Changes outside it are not excused. */
  static async load(range: string, intended: readonly IntendedChange[] = []): Promise<ReleasePair> {
    const positionOf = (name: string): number => VERSIONS.indexOf(name as Version)
    const [from = -1, to = -1] = range.split('..').map(positionOf)
    if (from === -1 || from >= to)
      throw new Error(`cannot compare ${range}: write OLDER..NEWER, with two of ${VERSIONS.join(', ')}`)
    return new ReleasePair(
      [await loadSide(VERSIONS[from]!), await loadSide(VERSIONS[to]!)],
      intended.filter(({ after }) => from <= positionOf(after) && positionOf(after) < to),
    )
  }

  private constructor(sides: readonly [Side, Side], intended: readonly IntendedChange[]) {
    this.#sides = sides
    this.#isLacked = lackedBy(sides[0].version as Commit)
    this.#intended = intended
  }

  /** Whether the older release has the features of a seed. */
  canRun(seed: number): boolean {
    return !Object.keys(featuresOf(seed)).some(this.#isLacked)
  }

  /** The scenario of a seed, without what the older release lacks. */
  async scenarioOf(seed: number): Promise<Scenario> {
    const possible = without(await scenarioOf(seed), this.#isLacked)
    return this.#intended.reduce((scenario, { avoid }) => avoid?.(scenario) ?? scenario, possible)
  }

  /** Returns the facts that have one value under all timings in one version, and never have it in the other. */
  async differences(
    seed: number,
    scenario: Scenario,
    isWanted: (difference: Difference) => boolean = () => true,
  ): Promise<Difference[]> {
    let found: Difference[] | undefined
    for (let timing = 0; timing < TIMINGS && found?.length !== 0; timing++) {
      const [older, newer] = await this.#observe(seed, scenario, timing)
      found ??= [...new Set([...older.facts.keys(), ...newer.facts.keys()])].map((fact) => ({
        fact,
        older: [],
        newer: [],
      }))
      found = found
        .map((each) => ({
          fact: each.fact,
          older: [...new Set([...each.older, older.facts.get(each.fact) ?? 'none'])],
          newer: [...new Set([...each.newer, newer.facts.get(each.fact) ?? 'none'])],
        }))
        .filter((each) => (isReliable(each) || alwaysFails(each)) && isWanted(each))
        .filter((each) => !this.#intended.some(({ explains }) => explains?.(each, newer)))
    }
    return found!
  }

  /** Removes each operation without which the scenario still shows a difference. */
  async shrink(seed: number, scenario: Scenario): Promise<Scenario> {
    let { operations } = scenario
    for (let size = Math.ceil(operations.length / 2); size >= 1; size = size > 1 ? Math.ceil(size / 2) : 0) {
      for (let end = operations.length; end > 0; end -= size) {
        const fewer = operations.filter((_, at) => at < end - size || at >= end)
        if ((await this.differences(seed, { ...scenario, operations: fewer })).length > 0) operations = fewer
      }
    }
    return { ...scenario, operations }
  }

  /** Describes the differences of a scenario, with a trace of each version. */
  async report(seed: number, scenario: Scenario): Promise<string> {
    const [older, newer] = this.#sides.map(({ version }) => version)
    const differences = await this.differences(seed, scenario)
    const observations = await this.#observe(seed, scenario, 0)
    return [
      ...differences.map(
        (each) =>
          `${each.fact}\n  ${older}: ${each.older.join(' | ')}\n  ${newer}: ${each.newer.join(' | ')}`,
      ),
      `\nDURE_RELEASES=${older}..${newer} DURE_SEED=${seed}, ${scenario.workers} workers, ${show(scenario.setups)}`,
      ...observations.flatMap(({ trace }, at) => [`\n${this.#sides[at]!.version}:`, ...trace]),
    ].join('\n')
  }

  async #observe(seed: number, scenario: Scenario, timing: number): Promise<[Observation, Observation]> {
    const run = (at: number) =>
      observe(this.#sides[at]!.Dure, featuresOf(seed), scenario, seed * TIMINGS + timing)
    return [await run(0), await run(1)]
  }
}

const isReliable = ({ older, newer }: Difference): boolean =>
  (older.length === 1 || newer.length === 1) && !older.some((value) => newer.includes(value))

/** Otherwise a fault of the application, which ends both runs early, would hide every difference. */
const alwaysFails = ({ fact, older, newer }: Difference): boolean =>
  fact === FAILURE && ![...older, ...newer].includes('none')
