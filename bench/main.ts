/**
 * The benchmarks: `npm run bench -- --help` says how to run them, bench/README.md what they measure.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Benchmark, CannotRun, type Report } from './benchmarks/benchmark.ts'
import { benchmarkNames, loadBenchmark } from './benchmarks/catalogue.ts'
import { HELP, type Options, readOptions } from './options.ts'
import { FIGURES, PAGES, writeRun, writeSavedRun } from './pages/write-pages.ts'
import { describeError } from './report/describe-error.ts'
import { machine } from './report/machine.ts'

const ROOT = join(import.meta.dirname, '..')
const EXIT_USAGE = 64
/** The highest code of a run is its exit code. */
const EXIT_CODES = { regressed: 1, unavailable: 3, failed: 70 } as const
const EXIT_INTERRUPTED = 130

async function main(args: readonly string[]): Promise<number> {
  let options: Options
  try {
    options = readOptions(args, benchmarkNames)
  } catch (error) {
    progress(error instanceof Error ? error.message : String(error))
    return EXIT_USAGE
  }
  if (options.help) {
    process.stdout.write(HELP)
    return 0
  }
  const { from } = options
  if (from !== undefined) return updatePages(() => writeSavedRun(ROOT, from))
  const version: string = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).version
  const directory = mkdtempSync(join(options.directory ?? tmpdir(), 'dure-bench-'))
  // Ending the process ends its children, whose exit handlers kill by process id.
  const removeDirectory = () => rmSync(directory, { recursive: true, force: true, maxRetries: 3 })
  // Each child process adds an exit handler, and a load may have dozens of them.
  process.setMaxListeners(100)
  process.once('exit', removeDirectory)
  for (const signal of ['SIGINT', 'SIGTERM'] as const)
    process.once(signal, () => process.exit(EXIT_INTERRUPTED))

  const reports: Report[] = []
  let exitCode = 0
  for (const name of options.benchmarks) {
    try {
      const benchmark: Benchmark = await loadBenchmark(name)
      const report = await benchmark({ ...options.settings, directory: join(directory, name), progress })
      reports.push(report)
      if (report.problem !== undefined) exitCode = Math.max(exitCode, EXIT_CODES[report.problem])
      if (!options.json) process.stdout.write(`## ${name}\n\n${report.text}\n\n`)
    } catch (error) {
      exitCode = Math.max(exitCode, reportError(name, error))
    }
  }
  const run = { version, machine: machine(), settings: options.settings, reports }
  const result = JSON.stringify(run, undefined, 2)
  if (options.json) process.stdout.write(`${result}\n`)
  if (options.output !== undefined) writeFileSync(options.output, `${result}\n`)
  if (!options.writesPages) return exitCode
  const pagesCode = updatePages(() => writeRun(ROOT, run))
  return Math.max(exitCode, pagesCode)
}

/** Reports what `write` changed and what it could not, and returns the exit code. */
function updatePages(write: () => readonly string[]): number {
  try {
    const problems = write()
    progress([`wrote ${[FIGURES, ...PAGES].join(', ')}`, ...problems].join('\n'))
    return problems.length === 0 ? 0 : EXIT_CODES.unavailable
  } catch (error) {
    return reportError('the pages were not written', error)
  }
}

/** Returns the exit code. */
function reportError(context: string, error: unknown): number {
  progress(`${context}: ${error instanceof CannotRun ? error.message : describeError(error)}`)
  return EXIT_CODES[error instanceof CannotRun ? 'unavailable' : 'failed']
}

function progress(line: string): void {
  process.stderr.write(`${line}\n`)
}

process.exitCode = await main(process.argv.slice(2))
