import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { codeBlocks, readPage } from '../support/pages/page.ts'

const root = join(import.meta.dirname, '../..')
const { scripts } = JSON.parse(await readPage('package.json')) as { scripts: Record<string, string> }
const pages = [
  ...['systems', 'concepts', 'placement', 'quorums', 'time', 'crdt'].map((name) => `docs/learn/${name}.md`),
  ...['bank', 'hotel', 'ml', 'sql', 'travel'].map((name) => `examples/${name}/README.md`),
]

/** The commands, flags and names in the prose and tables. A translation may order them differently. */
const inlineCode = (page: string): Set<string> => new Set(page.match(/`[^`\n]+`/g))
const shape = (page: string): string[] | null => page.match(/^(#+ |\| |- |\d\. |!\[)/gm)

describe.for(pages)('%s', (path) => {
  test('has a Korean version with the same commands, code, sections, tables and figures', async () => {
    const english = await readPage(path)
    const korean = await readPage(path.replace(/\.md$/, '.ko.md'))
    expect(codeBlocks(korean)).toEqual(codeBlocks(english))
    expect(inlineCode(korean)).toEqual(inlineCode(english))
    expect(shape(korean)).toEqual(shape(english))
  })

  test('runs only scripts and programs that exist', async () => {
    const page = await readPage(path)
    const names = page.match(/(?<=npm run )[\w:]+/g) ?? []
    expect(names.filter((name) => !(name in scripts))).toEqual([])
    const commands = [page, ...names.map((name) => scripts[name])].join('\n')
    const programs = commands.match(/(?<=bin\/run\.js )[\w/.-]+/g) ?? []
    expect(programs.filter((program) => !existsSync(join(root, program)))).toEqual([])
  })
})
