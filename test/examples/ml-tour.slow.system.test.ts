import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { DELAY_MS } from '../../examples/ml/lessons/feature-latency.ts'

const folder = join(import.meta.dirname, '../../examples/ml')
const runTour = (...args: string[]) =>
  promisify(execFile)(process.execPath, [join(folder, 'main.ts'), ...args])

/** The parts of the output, by their number. */
const partsOf = (output: string): Record<string, string> =>
  Object.fromEntries(output.split(/^(?=\d\. )/m).map((part) => [part[0], part.trim()]))

// On a busy machine a step may repeat, and the cache may bypass a slow store. `ml.test.ts` checks the cache's counts.
test('the example shows each lesson', { timeout: 180_000 }, async () => {
  const { stdout } = await runTour('--language', 'en')
  expect(stdout.split('\n').filter((line) => line.length > 100)).toEqual([])
  const parts = partsOf(stdout)
  const words = (part: number): string => parts[part]!.replaceAll(/\s+/g, ' ')

  expect(words(1)).toContain('A 4 0.338 run-1/epoch-3 B 4 0.338 run-1/epoch-3')
  expect(words(1)).toContain('The final weights are identical')
  expect(words(1)).toContain('kept: run-1/epoch-4, run-1/epoch-5, run-1/epoch-6.')
  expect(words(1)).toContain('6 epochs → accuracy 93% → version 1')

  const shown = partsOf(/```text\n(.*?)```/s.exec(readFileSync(join(folder, 'README.md'), 'utf8'))![1]!)
  // Any node may be elected as the primary.
  const withoutNodes = (part: string): string => part.replaceAll(/node \d/g, 'node')
  expect(withoutNodes(parts[2]!)).toBe(withoutNodes(shown[2]!))
  expect(parts[3]).toBe(shown[3])

  expect(words(4)).toMatch(/feature store 3 1 1 [\d.]+ ms [\d.]+ ms \d+ of 25/)
  const [, writeMs, readMs] = /majority 3 2 2 ([\d.]+) ms ([\d.]+) ms 0 of 25/.exec(words(4))!
  expect(Math.min(Number(writeMs), Number(readMs))).toBeGreaterThan(DELAY_MS)

  expect(words(5)).toMatch(/ 2 1 20 10 \d+ \d+ 3 1 20 10 /)
  expect(words(6)).toMatch(/(partitioned 1 1 50 23 \d+ \d+ ){2}healed 1 2 50 22 /)
  expect(words(6)).toContain('could not promote version 2, and version 1 stayed in production')
  expect(words(6)).toContain('the isolated node returned the features of all 50 customers')
})

test.for([
  [['--language', 'fr'], "Unknown language 'fr'"],
  [['--fast'], "Unknown option '--fast'"],
] as const)('%j is refused before anything starts', async ([args, reason]) => {
  await expect(runTour(...args)).rejects.toMatchObject({
    code: 64,
    stdout: '',
    stderr: `${reason}. Use --language en or --language ko.\n`,
  })
})
