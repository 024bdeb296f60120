// `run-tier.ts TIER [SUITE …] [OPTION …]`: runs the suites of a tier, or the named ones, and prints the output of each when it ends.
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs, styleText } from 'node:util'
import { formatDuration } from './format-duration.ts'
import { installServers, runSuite, type SuiteRun } from './run-suite.ts'
import type { Suite } from './suite.ts'
import { tiers } from './suites.ts'

const EXIT_USAGE = 64
const USAGE = `Name the suites to run, or none to run all. Options:
  --list       describe the suites, and run nothing
  --install    install their servers, and run nothing
  --shard=1/3  run only this part of each suite's files`

const { positionals, values: options } = readArguments()
const [tierName = '', ...names] = positionals
const tier =
  tiers[tierName] ?? refuse(`"${tierName}" is not a tier. Use one of: ${Object.keys(tiers).join(', ')}`)
const suites = selectSuites()

if (options.help) console.log(USAGE)
else if (options.list) listSuites()
else if (options.install) suites.forEach(requireServers)
else await runSuites()

function readArguments() {
  const flag = { type: 'boolean' } as const
  try {
    return parseArgs({
      allowPositionals: true,
      options: { help: flag, list: flag, install: flag, shard: { type: 'string' } },
    })
  } catch (error) {
    refuse(`${(error as Error).message.split('. ')[0]}.\n${USAGE}`)
  }
}

function selectSuites(): readonly Suite[] {
  const known = tier.suites.map(({ name }) => name)
  const unknown = names.find((name) => !known.includes(name))
  if (unknown !== undefined) refuse(`"${unknown}" is not a suite. Use any of: ${known.join(', ')}`)
  return tier.suites.filter(({ name }) => names.length === 0 || names.includes(name))
}

function refuse(message: string, code = EXIT_USAGE): never {
  console.error(message)
  process.exit(code)
}

function listSuites(): void {
  const width = Math.max(...suites.map(({ name }) => name.length)) + 2
  for (const { name, description, servers } of suites) {
    console.log(`${styleText('bold', name.padEnd(width))}${description}`)
    if (servers !== undefined)
      console.log(' '.repeat(width) + styleText('dim', `installs: ${servers.join(', ')}`))
  }
}

function requireServers(suite: Suite): NodeJS.Dict<string> {
  return installServers(suite) ?? refuse(`The servers of the suite ${suite.name} could not be installed.`, 1)
}

async function runSuites(): Promise<void> {
  const startedMs = performance.now()
  console.log(`Running ${suites.map(({ name }) => name).join(', ')}. Each suite reports when it ends.`)
  const reportDirectory = process.env.DURE_TEST_REPORTS ?? temporaryDirectory()
  // All servers are installed first, so that a missing one is reported now and not hours later.
  const runs = suites.map(
    (suite): SuiteRun => ({
      tier,
      suite,
      servers: requireServers(suite),
      reportDirectory,
      shard: options.shard,
    }),
  )
  const lanes = Object.values(Object.groupBy(runs, ({ suite }) => `${suite.isBackground}`))
  const verdicts = await Promise.all(lanes.map(runInOrder))
  console.log(`\n${styleText('bold', `━━ Suites, after ${formatDuration(performance.now() - startedMs)}`)}`)
  console.log(verdicts.flat().join('\n'))
}

/** Returns a line about each suite. */
async function runInOrder(lane: readonly SuiteRun[]): Promise<string[]> {
  const verdicts: string[] = []
  const laneStartedMs = performance.now()
  for (const run of lane) {
    const { name, isBackground, startsWithinMs = Infinity } = run.suite
    const startedMs = performance.now()
    if (startedMs - laneStartedMs > startsWithinMs && !names.includes(name)) {
      const reason = `the suites before it took more than ${formatDuration(startsWithinMs)}`
      const remedy = `Run it with: npm run test:${tierName} -- ${name}`
      verdicts.push(`${styleText('yellow', 'LEFT OUT'.padEnd(19))}  ${name}, because ${reason}. ${remedy}`)
      continue
    }
    const { hasPassed, output } = await runSuite(run)
    if (!hasPassed) process.exitCode = 1
    console.log(`\n${styleText('bold', `━━ ${name}`)}\n${output.trimEnd()}`)
    const verdict = hasPassed ? styleText('green', 'passed') : styleText('red', 'FAILED')
    const duration = formatDuration(performance.now() - startedMs).padStart(12)
    verdicts.push(`${verdict} ${duration}  ${name}${isBackground ? ' (in the background)' : ''}`)
  }
  return verdicts
}

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'dure-reports-'))
  process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
  return directory
}
