import { Writable } from 'node:stream'
import { expect, test } from 'vitest'
import type { CommandIndex } from './command-index.ts'
import { indexCommands, runCommandLine } from './program.ts'
import type { Shell } from './shell.ts'

const index = await indexCommands()

async function outputOf(args: readonly string[], usedIndex?: CommandIndex): Promise<string> {
  let output = ''
  const stream = Object.assign(new Writable(), { write: (text: string) => (output += text) })
  const shell = { stdout: stream, stderr: stream, env: {} } as unknown as Shell
  const exitCode = await runCommandLine(args, shell, '0.0.0', usedIndex)
  return `${output}exit code ${exitCode}`
}

test.for(['', '--help', 'help queue', '--keyspace put queue list --help', 'quue', 'heal --help'])(
  'dure %s prints the same with lazily loaded commands',
  async (line) => {
    const args = line.split(' ').filter((word) => word !== '')
    expect(await outputOf(args, index)).toBe(await outputOf(args))
  },
)
