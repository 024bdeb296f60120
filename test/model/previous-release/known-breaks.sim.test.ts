import { expect, test } from 'vitest'
import { isLong } from '../../support/size.ts'
import type { Scenario } from '../harness/scenario.ts'
import { ReleasePair } from './compare.ts'
import type { Difference } from './observe.ts'
import { without } from './scenarios.ts'

const SEEDS_MAX = 1_000
const pair = await ReleasePair.load('d0fd73ef..e9567fdc')

interface KnownBreak {
  readonly title: string
  /** A seed that was seen to show it. */
  readonly seed: number
  /** The end of the path of the scenario's part that causes it. */
  readonly cause: string
  shows(difference: Difference): boolean
}

const all = (values: readonly string[], pattern: RegExp): boolean =>
  values.every((value) => pattern.test(value))

const KNOWN_BREAKS: readonly KnownBreak[] = [
  {
    title: 'a restart no longer repeats a step without undo',
    seed: 65,
    cause: 'sagas.restart',
    shows: ({ fact, older, newer }) =>
      fact.startsWith('the effects of run') && all(older, /^2$/) && all(newer, /^1$/),
  },
  {
    title: 'valid events wait for an hour behind those that a schema rejects',
    seed: 99,
    cause: 'topics.rejectsInvalid',
    shows: ({ fact, older, newer }) =>
      fact.startsWith('the first call of event') &&
      all(older, /^soon/) &&
      all(newer, /^more than 40 minutes/),
  },
]

/** A change of a generator changes every scenario, so later seeds with the same features are tried too. */
async function search({
  seed: known,
  shows,
}: KnownBreak): Promise<{ seed: number; scenario: Scenario } | undefined> {
  for (let seed = known; seed < known + 10 * SEEDS_MAX; seed += 10) {
    const scenario = await pair.scenarioOf(seed)
    if ((await pair.differences(seed, scenario, shows)).length > 0) return { seed, scenario }
  }
  return undefined
}

// One break is enough to show in CI that the comparison can fail.
test.for(isLong ? KNOWN_BREAKS : KNOWN_BREAKS.slice(0, 1))(
  'the comparison of 0.4.0 with 0.5.0 finds that $title',
  { timeout: 1_800_000 },
  async (known) => {
    const { seed, scenario } = (await search(known)) ?? expect.fail('no seed shows it')
    if (seed !== known.seed)
      console.log(`To save the search, change the seed of "${known.title}" to ${seed}.`)
    const control = without(scenario, (path) => path === known.cause)
    expect(await pair.differences(seed, control, known.shows)).toEqual([])
  },
)
