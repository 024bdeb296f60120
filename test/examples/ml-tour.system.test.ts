import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const folder = join(import.meta.dirname, '../../examples/ml')

/** On a busy machine a step may repeat, and the cache may bypass a slow store. `ml.test.ts` checks the cache's counts. */
const stableLines = (output: string): string[] => [
  ...new Set(output.replaceAll(/\(\d+ computed.*/g, '').split('\n')),
]

test('the example prints what its README shows', { timeout: 180_000 }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [join(folder, 'main.ts')])
  const [, shown] = /```text\n(.*?)```/s.exec(readFileSync(join(folder, 'README.md'), 'utf8'))!
  expect(stableLines(stdout)).toEqual(stableLines(shown!))
})
