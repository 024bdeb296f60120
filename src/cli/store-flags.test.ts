import type { Command } from 'commander'
import { expect, test } from 'vitest'
import type { CommandContext } from './command-context.ts'
import { exitCodes } from './exit-code.ts'
import { createProgram } from './program.ts'
import { checkStoreFlags, pathOf, rules, storeFlags } from './store-flags.ts'
import { runInProcess } from './testing/run-in-process.ts'

const plain = (_tone: unknown, text: string) => text
const contextOf = (write: (text: string) => void) =>
  ({ shell: { stderr: { write } }, styles: { stderr: plain } }) as unknown as CommandContext

/** Returns all nested subcommands that have an action, which excludes those that only group other commands. */
const runnable = (command: Command): Command[] =>
  command.commands.flatMap((each) => [
    ...(Reflect.get(each, '_actionHandler') ? [each] : []),
    ...runnable(each),
  ])

/** Runs only `checkStoreFlags` on a command line. Returns its error or warning, or `used` if it accepts all flags. */
async function verdictOf(line: string): Promise<string> {
  const args = line.split(' ')
  let said = ''
  const context = contextOf((text) => (said += text))
  const program = await createProgram(context, '0.0.0', args)
  const path = program.parseOptions(args).operands.join(' ')
  try {
    checkStoreFlags(context, runnable(program).find((each) => pathOf(each) === path)!, args)
  } catch (error) {
    return `refused: ${(error as Error).message}`
  }
  return said.trim() || 'used'
}

const program = await createProgram(
  contextOf(() => {}),
  '0.0.0',
  [],
)

test('every command says what it does with the flags that name a store', () => {
  expect(Object.keys(rules).toSorted()).toEqual(runnable(program).map(pathOf).toSorted())
})

test('every global flag that names a store is checked', () => {
  const named = program.options.filter(({ helpGroupHeading }) => helpGroupHeading === 'Store options:')
  expect(named.map((option) => option.name()).toSorted()).toEqual(storeFlags.toSorted())
})

test.each([
  ['restore --postgres postgres://db', 'refused: restore writes only to'],
  ['backup --kafka db:1', 'refused'],
  ['recover --etcd db:1', 'refused'],
  ['kill --connect db:1', 'refused'],
  ['down --node 2', 'refused: down works on all nodes'],
  ['up --certificates here', 'refused'],
  ['test --connect db:1', 'refused'],
  ['simulate --postgres postgres://db', 'refused'],
  ['member list --connect db:1 --postgres postgres://db', 'refused'],
  ['get --connect db:1 --etcd db:2', 'refused: --connect and --etcd select different stores'],
  ['get --postgres postgres://db --certificates here', 'refused'],
  ['--certificates here node', 'refused: node reads only the options after its name'],
  ['node --certificates here --directory there', 'used'],
  ['get --connect db:1 --certificates here', 'used'],
  ['topic list --postgres postgres://db --kafka db:1', 'used'],
  ['import --cassandra cassandra://db:1', 'used'],
  ['get --cassandra cassandra://db:1 --etcd db:2', 'refused: --cassandra and --etcd select different stores'],
  ['topic list --cassandra cassandra://db:1', 'only the commands for keys and keyspaces'],
  ['get --kafka db:1', 'warning  --kafka is ignored'],
  ['get --connect db:1 --directory there', 'warning  --directory is ignored: --connect selects the store'],
  ['role list --connect db:1', 'warning'],
  ['job list --server a=postgres://db --store 3', 'used'],
  ['job list --server a=postgres://db', 'refused: job list works on one store: add --store'],
  ['job list --postgres postgres://db --store 3', 'refused: --postgres and --store select different stores'],
  ['topic list --store 3 --kafka db:1', 'refused'],
  ['dashboard --server a=postgres://db', 'used'],
  ['stores status --store 3', 'refused'],
  ['backup --store 3', 'refused'],
])('dure %s: %s', async (line, verdict) => {
  expect(await verdictOf(line)).toContain(verdict)
})

test.each(['test', 'maelstrom test'])('dure %s keeps its own --store', async (path) => {
  const args = [...path.split(' '), '--store', 'results']
  const own = await createProgram(
    contextOf(() => {}),
    '0.0.0',
    args,
  )
  const command = runnable(own).find((each) => pathOf(each) === path)!
  for (const option of command.options) option.mandatory = false
  command.action(() => {})
  await own.parseAsync(args, { from: 'user' })
  expect(command.opts().store).toBe('results')
  expect(command.optsWithGlobals().storeNumber).toBeUndefined()
})

test('a refusal comes before the command does anything', async () => {
  const { code, stderr } = await runInProcess([
    'restore',
    'none',
    '--into',
    'none',
    '--engine',
    'postgres://db',
  ])
  expect([code, stderr]).toEqual([exitCodes.usage, expect.stringContaining('omit --postgres')])
})
