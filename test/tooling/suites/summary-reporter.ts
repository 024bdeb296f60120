import { writeFileSync } from 'node:fs'
import { styleText } from 'node:util'
import type { SerializedError, UserConsoleLog } from 'vitest'
import {
  DefaultReporter,
  type TestCase,
  type TestModule,
  type TestModuleState,
  type TestRunEndReason,
  type TestSpecification,
  type Vitest,
} from 'vitest/node'
import { SKIPPED_PREFIX } from '../../support/prerequisite.ts'
import { formatDuration } from './format-duration.ts'
import { describeSlowestFiles } from './slowest-files.ts'

const PROGRESS_INTERVAL_MS = 30_000
const SUITE_PROGRESS_INTERVAL_MS = 300_000

export interface SummaryOptions {
  /** Whether `run-suite.ts` has started this process. It holds the output back, and prints messages at once. */
  readonly isSuite: boolean
  /** Printed after the counts. */
  readonly footer: string | undefined
  /** Where to write the `Report`. A run that writes one also prints its slowest files. */
  readonly reportPath: string | undefined
}

/** What `.ci/summary.js` and `run-suite.ts` read. */
export interface Report {
  readonly passed: number
  readonly failures: readonly { readonly name: string; readonly message: string }[]
  /** The missing prerequisites and the skipped tests. */
  readonly skips: readonly string[]
}

/** Vitest's default reporter without the lines about what passed: progress, failures in full, and one line of counts. */
export class SummaryReporter extends DefaultReporter {
  readonly #options: SummaryOptions
  readonly #skipReasons = new Set<string>()
  #modules: readonly TestModule[] = []
  #unhandled: readonly SerializedError[] = []
  #fileCount = 0
  #finishedCount = 0
  #progressMs = 0
  #isInterrupted = false

  constructor(options: SummaryOptions) {
    super()
    this.#options = options
  }

  override onInit(vitest: Vitest): void {
    vitest.logger.printBanner = () => {}
    super.onInit(vitest)
  }

  override onTestRunStart(specifications: readonly TestSpecification[]): void {
    super.onTestRunStart(specifications)
    this.#fileCount = specifications.length
    this.#progressMs = performance.now()
    if (!this.#options.isSuite && this.#fileCount > 1) this.log(`Running ${this.#fileCount} test files`)
  }

  override onUserConsoleLog(...[log, state]: Parameters<DefaultReporter['onUserConsoleLog']>): void {
    const lines = log.content.split('\n')
    for (const line of lines.filter(isSkipReason)) this.#skipReasons.add(line)
    const rest: UserConsoleLog = { ...log, content: lines.filter((line) => !isSkipReason(line)).join('\n') }
    if (rest.content !== '') super.onUserConsoleLog(rest, state)
  }

  protected override printTestModule(module: TestModule): void {
    if (module.state() === 'failed') super.printTestModule(module)
    this.#finishedCount++
    if (this.#options.isSuite) {
      // A run that is cut off has then named its failures, and said how far it got.
      for (const { name } of failuresOf(module)) process.send?.(`✗ ${name}`)
      this.#reportProgress(SUITE_PROGRESS_INTERVAL_MS, (line) => process.send?.(line))
    } else if (!this.isTTY) {
      // A terminal shows vitest's live view instead.
      this.#reportProgress(PROGRESS_INTERVAL_MS, (line) => this.log(`  ${line}`))
    }
  }

  #reportProgress(intervalMs: number, report: (line: string) => void): void {
    const nowMs = performance.now()
    if (nowMs - this.#progressMs < intervalMs) return
    this.#progressMs = nowMs
    report(`${this.#finishedCount} of ${this.#fileCount} files, ${formatDuration(nowMs - this.start)}`)
  }

  protected override printTestSuite(): void {}

  protected override printTestCase(state: TestModuleState, test: TestCase): void {
    if (test.result().state === 'failed') super.printTestCase(state, test)
  }

  override onTestRunEnd(
    modules: readonly TestModule[],
    unhandled: readonly SerializedError[],
    reason: TestRunEndReason,
  ): void {
    this.#modules = modules
    this.#unhandled = unhandled
    this.#isInterrupted = reason === 'interrupted'
    super.onTestRunEnd(modules, unhandled, reason)
  }

  override reportTestSummary(): void {
    const count = (state: 'passed' | 'skipped') =>
      this.#modules.reduce((sum, { children }) => sum + [...children.allTests(state)].length, 0)
    const [passed, skipped] = [count('passed'), count('skipped')]
    const failures = [
      ...this.#modules.flatMap(failuresOf),
      ...this.#unhandled.map((error) => ({
        name: `Unhandled error${error.VITEST_TEST_PATH ? ` during ${this.relative(`${error.VITEST_TEST_PATH}`)}` : ''}`,
        message: describeError(error),
      })),
    ]
    const { added, updated } = this.ctx.snapshot.summary
    const counts = `${passed} passed, ${failures.length} failed${skipped > 0 ? `, ${skipped} skipped` : ''}`
    const files = `${this.#modules.length} ${this.#modules.length === 1 ? 'file' : 'files'}`
    const notes = [
      ...this.#skipReasons,
      added + updated > 0 ? `Snapshots written: ${added + updated}` : undefined,
      this.#options.footer,
    ]

    const { reportPath } = this.#options
    if (reportPath !== undefined) {
      const skips = [...this.#skipReasons, ...this.#modules.flatMap(skipsOf)]
      writeFileSync(reportPath, JSON.stringify({ passed, failures, skips } satisfies Report))
      this.log(describeSlowestFiles(this.#modules))
    }

    if (failures.length > 0) this.log()
    for (const { name } of failures) this.log(`${styleText('red', '✗')} ${name}`)
    const color = failures.length > 0 ? 'red' : this.#isInterrupted ? 'yellow' : 'green'
    this.log(
      styleText(['bold', color], this.#isInterrupted ? `Interrupted: ${counts}` : counts),
      styleText('dim', `(${files}, ${formatDuration(this.end - this.start)})`),
    )
    for (const note of notes) if (note !== undefined) this.log(styleText('dim', note))
  }
}

const isSkipReason = (line: string): boolean => line.startsWith(SKIPPED_PREFIX)

function skipsOf(module: TestModule): string[] {
  return [...module.children.allTests()].flatMap((test) => {
    const result = test.result()
    if (result.state !== 'skipped') return []
    return `${module.relativeModuleId} > ${test.fullName}${result.note ? ` (${result.note})` : ''}`
  })
}

/** Failed tests, and errors outside of tests: a file that does not load, or a hook that throws. */
function failuresOf(module: TestModule): Report['failures'] {
  const path = module.relativeModuleId
  const outside = [
    { name: path, errors: module.errors() },
    ...[...module.children.allSuites()].map((suite) => ({
      name: `${path} > ${suite.fullName}`,
      errors: suite.errors(),
    })),
  ].filter(({ errors }) => errors.length > 0)
  const tests = [...module.children.allTests('failed')].map((test) => ({
    name: `${path} > ${test.fullName}`,
    errors: test.result().errors ?? [],
  }))
  return [...outside, ...tests].map(({ name, errors }) => ({
    name,
    message: errors.map(describeError).join('\n'),
  }))
}

function describeError({ name, message, stack = '' }: SerializedError): string {
  const isOwnFrame = (line: string) => /^\s+at /.test(line) && !/node_modules|node:|<anonymous>/.test(line)
  const frames = stack
    .split('\n')
    .filter(isOwnFrame)
    .map((frame) => frame.replace(/file:\/\/|\?vitest=\d+/g, ''))
  return [`${name ?? 'Error'}: ${message}`, ...frames].join('\n')
}
