import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { codeBlocks, readPage } from '../support/pages/page.ts'

const main = join(import.meta.dirname, '../../examples/saas/tour/main.ts')

/** Replaces what depends on the date, on the speed of the machine, or on which worker claimed a job. */
const withoutTiming = (output: string): string =>
  output
    .replaceAll(/\d{4}-\d\d-\d\dT(\d\d):00:00.000Z/g, (_, hour) => (hour === '00' ? 'SEOUL' : 'NEW YORK'))
    .replaceAll(/worker-[12]/g, 'WORKER')
    .replace(/[\d.]+ s after/, 'SOME s after')
    .replace(/(index received:)( [1-5])* 5$/m, '$1 … 5')
    .replace(/(get 429 with Retry-After:) \d+/, '$1 SOME')

test('the tour of the SaaS example prints what its README shows', async () => {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main])
  const shown = codeBlocks(await readPage('examples/saas/README.md')).find(
    ({ language }) => language === 'text',
  )!
  expect(withoutTiming(stdout)).toBe(withoutTiming(shown.code))
  // A busy machine can only make the wait longer.
  expect(Number(/([\d.]+) s after its last 429/.exec(stdout)![1])).toBeGreaterThanOrEqual(3)
  expect(stderr).toBe('')
})
