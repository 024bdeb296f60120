import { NodeRandom } from '../../../../runtime/node/node-random.ts'

/** The seeds that tests always run by default. `.ci/run` and `npm run test:long` run more seeds. */
const FIXED_SEEDS = [1]
const SEED_MAX = 2 ** 32 - 1

/**
 * The seeds of a test: one fixed and one random. `DURE_SEED` selects one seed to reproduce a failure, or a
 * range such as `1-500`.
 *
 * ```ts
 * const seeds = testSeeds(process.env.DURE_SEED)
 * beforeAll(() => console.log(describeSeeds(seeds)))
 * ```
 */
export function testSeeds(
  asked: string | undefined,
  fixed: readonly number[] = FIXED_SEEDS,
  fresh = 1,
): readonly number[] {
  if (asked !== undefined && asked !== '') {
    const [first, last = first] = asked.split('-').map(Number)
    return Array.from({ length: last! - first! + 1 }, (_, i) => first! + i)
  }
  const random = new NodeRandom()
  return [...fixed, ...Array.from({ length: fresh }, () => random.integer(1, SEED_MAX))]
}

export const describeSeeds = (seeds: readonly number[]): string =>
  `seeds ${seeds.join(' ')} (DURE_SEED=<seed> runs one of them again)`
