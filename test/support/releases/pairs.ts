import assert from 'node:assert/strict'
import { isLong } from '../size.ts'
import { type Commit, previousRelease } from './release.ts'

/** Those of `commits` whose code runs together with today's: the previous release, or all of them in the long run. */
export function pairedReleases<Paired extends Commit>(commits: readonly Paired[]): Paired[] {
  assert.equal(commits.at(-1), previousRelease, 'the list of releases ends with the previous release')
  return commits.slice(isLong ? 0 : -1)
}
