// `summary.js DIRECTORY [FAILED STEP …]`: the end of a CI log. Prints the start of each failure in the reports that
// test/tooling/suites/summary-reporter.ts wrote to the directory, the failed steps, and one line of counts.
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { stripVTControlCharacters } from 'node:util'

const MESSAGE_LINES_MAX = 12

const [directory, ...failedSteps] = process.argv.slice(2)
const reports = readdirSync(directory).map((name) => JSON.parse(readFileSync(join(directory, name), 'utf8')))
const passed = reports.reduce((sum, report) => sum + report.passed, 0)
const failures = reports.flatMap((report) => report.failures)

for (const { name, message } of failures) {
  const lines = stripVTControlCharacters(message).split('\n').slice(0, MESSAGE_LINES_MAX)
  process.stdout.write(`✗ ${name}\n${lines.map((line) => `    ${line}\n`).join('')}\n`)
}
for (const step of failedSteps) process.stdout.write(`Failed step: ${step}\n`)
// A step can fail without a failed test: lint, for example, or a test runner that crashed.
const failed = failures.length || failedSteps.length
process.stdout.write(`${passed} passed, ${failed} failed\n`)
process.exitCode = failed === 0 ? 0 : 1
