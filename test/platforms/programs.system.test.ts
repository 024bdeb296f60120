import { execFile } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { runProgram } from '../../src/cli/child-process/run-program.ts'
import { isRunning } from '../../src/runtime/node/platform/processes.ts'
import { isWindows } from '../../src/runtime/node/platform/system.ts'
import { skipWithout } from '../support/system-features.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

let directory: string
beforeEach(() => {
  directory = temporaryDirectory('programs with spaces')
  vi.stubEnv('PATH', `${directory}${delimiter}${process.env.PATH}`)
})
afterEach(() => {
  vi.unstubAllEnvs()
})

/** Installs the command `tool` as npm does: a `.cmd` file on Windows, and a shell script elsewhere. */
function installTool(source: string): void {
  const script = join(directory, 'tool.cjs')
  writeFileSync(script, source)
  const command = `"${process.execPath}" "${script}"`
  if (isWindows) writeFileSync(join(directory, 'tool.cmd'), `@${command} %*\r\n`)
  else writeFileSync(join(directory, 'tool'), `#!/bin/sh\n${command} "$@"\n`, { mode: 0o755 })
}

const REPORT = `const report = (value) => require('fs').writeFileSync(__dirname + '/report', JSON.stringify(value))`
const reported = (): unknown => JSON.parse(readFileSync(join(directory, 'report'), 'utf8'))

test('a command that npm installed gets its arguments as text, and its exit code is returned', async () => {
  installTool(`${REPORT}; report(process.argv.slice(2)); process.exit(7)`)
  const args = [
    'two words',
    '',
    'a&b',
    'a|b',
    '<c>',
    '^',
    '(d)',
    'say "e"',
    'C:\\f\\',
    '%PATH%',
    '$HOME',
    '!g!',
  ]
  expect(await runProgram(['tool', ...args], {}, {})).toBe(7)
  expect(reported()).toEqual(args)
})

test('stopping a command also ends the program that it started', async () => {
  installTool(`${REPORT}; report(process.pid); setTimeout(() => {}, 60_000)`)
  const stopping = new AbortController()
  const ended = runProgram(['tool'], {}, { urgent: stopping.signal })
  await expect.poll(reported).toBeTypeOf('number')
  stopping.abort()
  await ended
  await expect.poll(() => isRunning(reported() as number)).toBe(false)
})

test('a command that does not exist is named', async () => {
  await expect(runProgram(['no-such-tool'], {}, {})).rejects.toThrow('cannot run no-such-tool')
})

/** Runs a module after a statement that replaces a part of Node. */
const runAfter = (statement: string, program: string) =>
  promisify(execFile)(process.execPath, [
    '--input-type=module',
    '--eval',
    `import modules from 'node:module'
    ${statement}
    modules.syncBuiltinESMExports()
    ${program}`,
  ])

test("a program starts although setpriv is BusyBox's, as on Alpine", async () => {
  skipWithout('linux')
  const { stdout } = await runAfter(
    `import children from 'node:child_process'
    children.spawnSync = () => ({ status: 1, stderr: "setpriv: unrecognized option '--pdeathsig'" })`,
    `const { exitWithParent } = await import('${import.meta.resolve('../../src/runtime/node/platform/exit-with-parent.ts')}')
    console.log(exitWithParent('npm', ['test']).flat().join(' '))`,
  )
  expect(stdout).toBe('npm test\n')
})
