/**
 * The seeds of a test: always the same by default, so that it has the same result on every run. `DURE_SEED` selects
 * one seed, or a range such as `1-500`. `npm run test:long` sets it to run more seeds.
 *
 * ```ts
 * const seeds = testSeeds(process.env.DURE_SEED)
 * beforeAll(() => console.log(describeSeeds(seeds)))
 * ```
 */
export function testSeeds(
  asked: string | undefined,
  byDefault: readonly number[] = [1, 1001],
): readonly number[] {
  if (asked === undefined || asked === '') return byDefault
  const [first, last = first] = asked.split('-').map(Number)
  return Array.from({ length: last! - first! + 1 }, (_, i) => first! + i)
}

export const describeSeeds = (seeds: readonly number[]): string =>
  `seeds ${seeds.join(' ')} (DURE_SEED=<seed> runs one of them again)`
