import { PassThrough } from 'node:stream'
import { Command } from 'commander'
import { beforeEach, expect, test } from 'vitest'
import { type MarkName, markNames } from '../../foundation/marks.ts'
import type { SeedReport } from '../../proof/simulation/run-seed.ts'
import { TallyKeeper } from '../../proof/simulation/tally.ts'
import type { CommandContext } from '../command-context.ts'
import { exitCodes } from '../exit-code.ts'
import type { Shell } from '../shell.ts'
import { addSimulateCommand } from './simulate-command.ts'

/** A stub that returns the report for each seed. Tests set it to avoid minutes of real simulation. */
let reportOf: (seed: number) => SeedReport

async function simulate(...args: readonly string[]) {
  const [stdout, stderr] = [new PassThrough({ encoding: 'utf8' }), new PassThrough({ encoding: 'utf8' })]
  const texts = [stdout, stderr].map(async (stream) => (await stream.toArray()).join(''))
  const shell: Partial<Shell> = { stdout, stderr, interrupted: new AbortController().signal }
  const plain = (_tone: string, text: string) => text
  const context: CommandContext = {
    shell: shell as Shell,
    styles: { stdout: plain, stderr: plain },
    exitCode: exitCodes.fine,
  }
  const program = new Command()
  addSimulateCommand(program, context, async (seeds, _options, { onReport }) => {
    for (const seed of seeds) onReport(reportOf(seed))
  })
  await program.parseAsync(['simulate', ...args], { from: 'user' })
  stdout.end()
  stderr.end()
  return { code: context.exitCode, stdout: await texts[0], stderr: await texts[1] }
}

beforeEach(() => {
  reportOf = (seed) => reportWith(seed, markNames)
})

test('seeds that are all valid are a success', async () => {
  const { code, stdout } = await simulate('--seeds', '300')
  expect(stdout).toMatch(/\n\nvalid: 300 of 300 seeds\n$/)
  expect(code).toBe(exitCodes.fine)
})

test('a rare path that no seed reached is named, and is no failure', async () => {
  const reached = markNames.filter((name) => name !== 'storage/torn-tail-cut')
  reportOf = (seed) => reportWith(seed, reached)
  const { code, stdout } = await simulate('--seeds', '300')
  expect(stdout).toContain(
    '\nno seed reached these rare paths, so they were not tested: storage/torn-tail-cut\nvalid: 300 of 300 seeds\n',
  )
  expect(code).toBe(exitCodes.fine)
})

test('the text output counts the rare paths without listing them', async () => {
  reportOf = (seed) => reportWith(seed, ['storage/torn-tail-cut'])
  const { stdout } = await simulate('--seeds', '3')
  expect(stdout).toMatch(new RegExp(`rare code paths reached +1 of ${markNames.length} `))
  expect(stdout).not.toContain('storage/torn-tail-cut')
})

test('an invalid seed is named, with what broke, and the exit code is 1', async () => {
  reportOf = (seed) => ({
    ...reportWith(seed, markNames),
    ...(seed === 8 && { verdict: 'invalid', failure: 'a value was lost' }),
  })
  const { code, stdout, stderr } = await simulate('--seeds', '50', '--from', '1')
  expect(stderr).toContain('\na value was lost\n')
  expect(stdout).toMatch(/\nfailed: 8 \(invalid\)\n$/)
  expect(code).toBe(exitCodes.no)
})

function reportWith(seed: number, reached: readonly MarkName[]): SeedReport {
  return {
    seed,
    verdict: 'valid',
    failure: undefined,
    broken: undefined,
    traceHash: '',
    virtualMs: 60_000,
    events: 1,
    operations: 1,
    acknowledged: 1,
    faults: new TallyKeeper().tally.faults,
    marks: Object.fromEntries(reached.map((name) => [name, 1])),
  }
}
