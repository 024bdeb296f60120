import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { constants, setPriority } from 'node:os'
import { join } from 'node:path'
import { parseEnv } from 'node:util'
import { runsFile, type Suite, type Tier, unexpectedSkips } from './suite.ts'
import type { Report } from './summary-reporter.ts'
import { listTestFiles } from './test-files.ts'

const ROOT = join(import.meta.dirname, '../../..')
/** A background test gets little processor time while the other suites are busy. */
const BACKGROUND_TIMEOUT = '--testTimeout=1800000'

export interface SuiteRun {
  readonly tier: Tier
  readonly suite: Suite
  /** The variables that locate its servers. */
  readonly servers: NodeJS.Dict<string>
  readonly reportDirectory: string
  /** A part of the files, such as `1/3`. */
  readonly shard: string | undefined
}

export interface SuiteResult {
  readonly hasPassed: boolean
  readonly output: string
}

/** Returns the variables that locate the suite's servers, or undefined if the installer failed and has said why. */
export function installServers({ servers = [] }: Suite): NodeJS.Dict<string> | undefined {
  if (servers.length === 0) return {}
  const { status, stdout, error } = spawnSync('bash', ['.ci/install-servers', ...servers], {
    cwd: ROOT,
    stdio: ['inherit', 'pipe', 'inherit'],
    encoding: 'utf8',
  })
  if (error !== undefined) throw error
  return status === 0 ? parseEnv(stdout) : undefined
}

export async function runSuite(run: SuiteRun): Promise<SuiteResult> {
  const { tier, suite, servers, reportDirectory } = run
  const child = spawn(process.execPath, ['scripts/test.js', ...vitestArguments(run)], {
    cwd: ROOT,
    env: {
      ...tier.env,
      ...suite.env,
      // A size that the caller sets takes precedence.
      ...process.env,
      ...servers,
      DURE_SUITE: suite.name,
      DURE_TEST_REPORTS: reportDirectory,
    },
    stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
  })
  child.on('message', (line) => console.log(`  ${suite.name}: ${line}`))
  // The workers inherit the priority; vitest starts them much later than this.
  if (suite.isBackground) setPriority(child.pid!, constants.priority.PRIORITY_BELOW_NORMAL)
  let output = ''
  for (const stream of [child.stdout, child.stderr])
    stream!.setEncoding('utf8').on('data', (text) => (output += text))
  const [code] = await once(child, 'close')

  const path = join(reportDirectory, `${suite.name}.json`)
  if (!existsSync(path))
    return { hasPassed: false, output: `${output}The test runner ended without a report.` }
  const skips = unexpectedSkips(tier, suite, (JSON.parse(readFileSync(path, 'utf8')) as Report).skips)
  if (skips.length > 0) {
    output +=
      '\nThese did not run. Provide what they need, or list them in test/tooling/suites/suites.ts with a reason:\n'
    output += skips.map((skip) => `✗ ${skip}\n`).join('')
  }
  return { hasPassed: code === 0 && skips.length === 0, output }
}

function vitestArguments({ suite, shard }: SuiteRun): string[] {
  return [
    ...listTestFiles().filter((path) => runsFile(suite, path)),
    ...(shard === undefined ? [] : [`--shard=${shard}`]),
    ...(suite.isBackground ? [BACKGROUND_TIMEOUT] : []),
  ]
}
