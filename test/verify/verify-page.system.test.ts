import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { runInProcess } from '../../src/cli/testing/run-in-process.ts'
import { checkNames } from '../../src/entries/verify.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const page = join(import.meta.dirname, '../../docs/testing/verify.md')
const examples = join(import.meta.dirname, 'examples.md')
/** Matches a history with its file name, followed by the output of the command for it. */
const example = /```\w+ (\S+)\n([\s\S]*?)```\n\n```\n\$ npx dure (check [^\n]*)\n[\s\S]*?```/g

// Files have the same names as on the page, so that line wrapping does not depend on the test's directory.
const before = process.cwd()
let directory: string
beforeAll(() => {
  directory = temporaryDirectory('page')
  process.chdir(directory)
})
afterAll(() => {
  process.chdir(before)
})

test.for([
  ['the guide', page],
  ['examples.md', examples],
] as const)(
  "%s shows the checkers' actual output for its histories (-u updates it)",
  {
    timeout: 60_000,
  },
  async ([, path]) => {
    const text = readFileSync(path, 'utf8')
    const found = await Promise.all(
      [...text.matchAll(example)].map(async ([block, name, history, command]) => {
        writeFileSync(name!, history!)
        const { code, stdout, stderr } = await runInProcess(command!.split(' '))
        expect({ command, code, stderr }).toEqual({ command, code: 1, stderr: '' })
        const shown = block.replace(/```\n\$[\s\S]*$/, () => `\`\`\`\n$ npx dure ${command}\n${stdout}\`\`\``)
        return { block, shown }
      }),
    )
    let written = text
    for (const { block, shown } of found) written = written.replace(block, () => shown)
    await expect(written).toMatchFileSnapshot(path)
  },
)

test.for([
  ['the guide describes', page, /^\| `(\w[\w-]*)` \|/gm, '## Linearizability', '## Verdicts'],
  ['examples.md has an example of', examples, /^## `([\w-]+)`: /gm, '## ', undefined],
] as const)('%s every check', ([, path, pattern, from, to]) => {
  const text = readFileSync(path, 'utf8')
  const part = text.slice(text.indexOf(from), to && text.indexOf(to))
  expect([...part.matchAll(pattern)].map(([, name]) => name).toSorted()).toEqual(checkNames.toSorted())
})
