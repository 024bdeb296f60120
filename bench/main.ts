/**
 * The benchmarks: `npm run bench -- --help` says how to run them, docs/reference/benchmarks.md what they measure.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Benchmark, CannotRun, type Report } from './benchmarks/benchmark.ts'
import { benchmarkNames, loadBenchmark } from './benchmarks/catalogue.ts'
import { HELP, type Options, readOptions } from './options.ts'
import { describeError } from './report/describe-error.ts'
import { machine } from './report/machine.ts'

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
      exitCode = Math.max(exitCode, EXIT_CODES[error instanceof CannotRun ? 'unavailable' : 'failed'])
      progress(`${name}: ${error instanceof CannotRun ? error.message : describeError(error)}`)
    }
  }
  const result = JSON.stringify({ machine: machine(), settings: options.settings, reports }, undefined, 2)
  if (options.json) process.stdout.write(`${result}\n`)
  if (options.output !== undefined) writeFileSync(options.output, `${result}\n`)
  return exitCode
}

function progress(line: string): void {
  process.stderr.write(`${line}\n`)
}

process.exitCode = await main(process.argv.slice(2))
