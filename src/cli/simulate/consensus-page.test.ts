import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { isLong } from '../../../test/support/size.ts'
import { protocolNames } from '../../protocols/story/protocol-names.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const page = join(import.meta.dirname, '../../../docs/learn/consensus.md')
const koreanPage = page.replace(/md$/, 'ko.md')
const example = /```text\n\$ npx dure ([^\n]*)\n[\s\S]*?```/g

test.for([
  ['English', page],
  ['Korean', koreanPage],
] as const)('the %s page shows the output of its commands; -u regenerates it', async ([, path]) => {
  const text = readFileSync(path, 'utf8')
  let written = text
  const examples = [...text.matchAll(example)]
  expect(examples.length).toBeGreaterThan(protocolNames.length)
  for (const [block, command] of examples) {
    // `dure compare` runs a hundred seeds for each protocol.
    if (command === 'compare' && !isLong) continue
    const { stdout } = await runInProcess(command!.split(' '))
    written = written.replace(block, () => `\`\`\`text\n$ npx dure ${command}\n${stdout}\`\`\``)
  }
  await expect(written).toMatchFileSnapshot(path)
})

test('the Korean page has the same commands and sections', () => {
  const outlineOf = (path: string) =>
    readFileSync(path, 'utf8')
      .replace(/ +# .*/g, '')
      .match(/^```.*?^```|^#+ /gms)
  expect(outlineOf(koreanPage)).toEqual(outlineOf(page))
})

test('the page describes each protocol, and draws it', () => {
  const text = readFileSync(page, 'utf8')
  for (const name of protocolNames) {
    expect(text).toContain(`\n| [\`${name}\`](#`)
    expect(text).toContain(`$ npx dure simulate --protocol ${name} --show `)
  }
})
