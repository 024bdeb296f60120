import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { codeBlocks, readPage } from '../../support/pages/page.ts'

const root = join(import.meta.dirname, '../../..')

test.for(['catalogue', 'customers', 'indexes', 'reviews', 'overselling'])(
  'the lesson %s prints what its page shows, and is on the concept map',
  async (name) => {
    const program = `examples/shop/lessons/${name}.ts`
    const command = `node scripts/run.js ${program}`
    const blocks = codeBlocks(await readPage('examples/shop/lessons/README.md')).map(({ code }) => code)
    const { stdout } = await promisify(execFile)(process.execPath, [join(root, program)])
    expect(stdout).toBe(blocks[blocks.indexOf(`${command}\n`) + 1])
    for (const page of ['concepts.md', 'concepts.ko.md'])
      expect(await readPage(`docs/learn/${page}`)).toContain(command)
  },
)
