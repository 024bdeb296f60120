import type { Command } from 'commander'
import { expect, test } from 'vitest'
import { ReferenceModel } from '../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../ports/key-value/reference/reference-store.ts'
import type { CommandContext } from './command-context.ts'
import { exitCodes } from './exit-code.ts'
import { createProgram } from './program.ts'
import { pathOf } from './store-flags.ts'
import { runInProcess } from './testing/run-in-process.ts'

const DELETES = /^(delete|remove|clear|prune|purge|erase|discard|discard-all|drop|forget|trim)$/

/** The commands that delete without asking, and why. */
const UNASKED = {
  delete: 'one key',
  'blob delete': 'one blob',
  'dead-letter discard': 'one id or key',
  'user remove': 'one user, whose access may have to end quickly',
  'cache delete': 'the value is computed again',
  'cache clear': 'the values are computed again',
  'link remove': 'both clusters keep their data',
  'member remove': 'the node hands its data over',
}

const descendants = (command: Command): Command[] =>
  command.commands.flatMap((each) => [each, ...descendants(each)])

test('every command that deletes asks first, or is a known exception', async () => {
  const program = await createProgram({ shell: {}, styles: {} } as CommandContext, '0.0.0', [])
  const unasked = descendants(program).filter(
    (command) => DELETES.test(command.name()) && !command.options.some(({ long }) => long === '--yes'),
  )
  expect(unasked.map(pathOf).toSorted()).toEqual(Object.keys(UNASKED).toSorted())
})

test.for([
  ['dead-letter discard-all mails', 'mails'],
  ['topic trim orders --older-than 1d', 'orders'],
  ['topic forget orders billing', 'billing'],
  ['schedule remove report', 'report'],
  ['schedule remove alice --queue digests', 'alice'],
] as const)('dure %s continues only after "%s" is typed', async ([line, name]) => {
  const store = () => new ReferenceStore(new ReferenceModel())
  const run = (stdin: string, isTerminal: boolean) =>
    runInProcess([...line.split(' '), '--connect', '127.0.0.1:7001'], { store, stdin, isTerminal })
  expect(await run('', false)).toMatchObject({
    code: exitCodes.usage,
    stderr: expect.stringContaining('add --yes'),
  })
  expect((await run('y\n', true)).stderr).toContain('nothing was deleted')
  expect((await run(`${name}\n`, true)).code).not.toBe(exitCodes.usage)
})
