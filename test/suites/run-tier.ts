// `run-tier.ts TIER [SUITE …]`: runs the suites of a tier, or the named ones, and prints the output of each when it ends.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import { styleText } from 'node:util'
import { formatDuration } from './format-duration.ts'
import { type Suite, tiers } from './suites.ts'

const ROOT = join(import.meta.dirname, '../..')
/** A background test gets little processor time while the other suites are busy. */
const BACKGROUND_OPTIONS = ['--testTimeout=1800000']
const EXIT_USAGE = 64

const [tier = '', ...names] = process.argv.slice(2)
const suites = selectSuites()
const failed: string[] = []
const startedMs = performance.now()

console.log(`Running ${suites.map(({ name }) => name).join(', ')}. Each suite reports when it ends.`)
await Promise.all([
  runInOrder(suites.filter(({ isBackground }) => !isBackground)),
  runInOrder(suites.filter(({ isBackground }) => isBackground)),
])
if (tier !== 'ci') {
  const verdict = failed.length === 0 ? 'All suites passed' : `Failed suites: ${failed.join(', ')}`
  console.log(`\n${verdict} (${formatDuration(performance.now() - startedMs)})`)
}
process.exitCode = failed.length === 0 ? 0 : 1

function selectSuites(): readonly Suite[] {
  const all = tiers[tier] ?? refuse(`"${tier}" is not a tier. Use one of: ${Object.keys(tiers).join(', ')}`)
  const known = all.map(({ name }) => name)
  const unknown = names.find((name) => !known.includes(name))
  if (unknown !== undefined) refuse(`"${unknown}" is not a suite. Use any of: ${known.join(', ')}`)
  return names.length === 0 ? all : all.filter(({ name }) => names.includes(name))
}

function refuse(message: string): never {
  console.error(message)
  process.exit(EXIT_USAGE)
}

async function runInOrder(lane: readonly Suite[]): Promise<void> {
  for (const suite of lane) {
    const { hasPassed, output } = await run(suite)
    if (!hasPassed) failed.push(suite.name)
    console.log(`\n${styleText('bold', `━━ ${suite.name}`)}\n${output.trim()}`)
  }
}

async function run({ name, paths = [], kind, except = [], env, isBackground }: Suite) {
  const vitest = ['bin/test.js', ...paths, ...except.map((path) => `--exclude=${path}{,/**}`)]
  if (kind !== undefined) vitest.push(`--project=${kind}`)
  const child = spawn(process.execPath, isBackground ? [...vitest, ...BACKGROUND_OPTIONS] : vitest, {
    cwd: ROOT,
    // A size that the caller sets takes precedence.
    env: { ...env, ...process.env, DURE_SUITE: name },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  // The workers inherit the priority; vitest starts them much later than this.
  if (isBackground) setPriority(child.pid!, constants.priority.PRIORITY_BELOW_NORMAL)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text) => (output += text))
  const [code] = await once(child, 'close')
  return { hasPassed: code === 0, output }
}
