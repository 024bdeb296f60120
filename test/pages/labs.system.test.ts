import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Command } from 'commander'
import { describe, expect, test } from 'vitest'
import type { CommandContext } from '../../src/cli/command-context.ts'
import { createProgram } from '../../src/cli/program.ts'
import { parseNodeArguments } from '../../src/server/process/node-arguments.ts'
import { codeBlocks, listPages, readPage } from '../support/pages/page.ts'

const root = join(import.meta.dirname, '../..')
const pages = [
  ...listPages('docs/learn/labs').filter((path) => !path.endsWith('.ko.md')),
  'docs/learn/concepts.md',
  'docs/learn/shop.md',
]
// Describing a command uses nothing else of the context.
const context = { shell: { stdout: {} }, styles: { stderr: (_: unknown, text: string) => text } }
const program = await createProgram(context as unknown as CommandContext, '0.0.0', [])

/** The arguments of each `dure` command in a page, from shell blocks and table cells. */
const commandsOf = (page: string): string[] =>
  [...page.matchAll(/(?:npx |\| `)dure ([^`\n]+)/g)].map(([, line]) => line!)

/** The subcommands and flags of a command line that the CLI does not have. */
function unknownWords(line: string): string[] {
  const words = line.split(' -- ')[0]!.split(' ')
  let command: Command = program
  while (command.commands.length > 0) {
    const name = words.shift() ?? '(a subcommand)'
    const subcommand = command.commands.find((each) => each.name() === name)
    // `dure lock` takes either a subcommand or the name of a lock.
    if (subcommand === undefined && command !== program && command.registeredArguments.length > 0) break
    if (subcommand === undefined) return [name]
    command = subcommand
  }
  const flags = [...program.options, ...command.options].map(({ long }) => long)
  return words.filter((word) => word.startsWith('--') && !flags.includes(word))
}

test('an unknown command, subcommand or flag is detected', () => {
  const lines = ['split', 'keyspace make carts', 'get a --node 1 --stale']
  expect(lines.flatMap(unknownWords)).toEqual(['split', 'make', '--stale'])
})

const translatedChapters = ['start/getting-started', 'guides/jobs', 'guides/events', 'guides/sagas'].map(
  (name) => `docs/${name}.md`,
)

describe.for([...pages, ...translatedChapters])('%s', (path) => {
  test('has a Korean version with the same commands, output, sections and tables', async () => {
    const english = await readPage(path)
    const korean = await readPage(path.replace(/\.md$/, '.ko.md'))
    const shape = (page: string) => page.match(/^(#+|\|)(?= )/gm)
    expect(codeBlocks(korean)).toEqual(codeBlocks(english))
    expect(commandsOf(korean).toSorted()).toEqual(commandsOf(english).toSorted())
    expect(shape(korean)).toEqual(shape(english))
  })
})

describe.for(pages)('%s', (path) => {
  test('uses only commands, flags and programs that exist', async () => {
    const page = await readPage(path)
    expect(commandsOf(page).flatMap(unknownWords)).toEqual([])
    const scripts = [...page.matchAll(/^node bin\/run\.js (\S+)/gm)].map(([, script]) => script!)
    expect(scripts.filter((script) => !existsSync(join(root, script)))).toEqual([])
  })
})

test('every row of the concept map has a command or an example', async () => {
  const rows = (await readPage('docs/learn/concepts.md')).match(/^\| (?!Term |Fallacy |--- ).*/gm)!
  expect(rows.filter((row) => !/\*\*(Try|Example):/.test(row))).toEqual([])
})

test('the read repair program prints what its lab shows', { timeout: 60_000 }, async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    join(root, 'docs/learn/labs/read-repair.ts'),
  ])
  expect(codeBlocks(await readPage('docs/learn/labs/quorum.md'))).toContainEqual({
    language: 'text',
    code: stdout,
  })
})

test('the Compose file gives each of five nodes valid options', async () => {
  const compose = await readPage('deploy/compose.yaml')
  const [, shared] = /dure\.js node\n(.*?--initialize)/s.exec(compose)!
  const nodeIds = [...compose.matchAll(/^ +command: (.+)$/gm)].map(
    ([, own]) => parseNodeArguments(`${shared} ${own}`.trim().split(/\s+/)).nodeId,
  )
  expect(nodeIds).toEqual([1, 2, 3, 4, 5])
})
