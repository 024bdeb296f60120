import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { decideCell } from '../../proof/guarantees/decide-cell.ts'
import { kinds } from '../../proof/guarantees/kinds.ts'
import { levelNames } from '../../proof/guarantees/levels.ts'
import type { Finding, Trial } from '../../proof/guarantees/run-trial.ts'
import { renderGuarantees } from './render-guarantees.ts'

async function pageWhere(outcomeOf: (trial: Trial) => Finding['outcome']): Promise<string> {
  const cells = levelNames.flatMap((level) =>
    kinds.map((kind) =>
      decideCell({ kind, level, seeds: 1 }, async (trial) => ({ outcome: outcomeOf(trial) })),
    ),
  )
  return renderGuarantees(await Promise.all(cells), 1)
}

test('a promise that was broken, and a next stronger one that was kept, stand out', async () => {
  expect(await pageWhere(() => 'broken')).toContain('| watch | **broken** | ✗ |')
  const page = await pageWhere(() => 'kept')
  expect(page).toContain('| log | ✓ | ? |')
  expect(page).toContain('register: **no counterexample was found**')
  expect(page).toContain('`--copy primary --acknowledge 1` | convergence: **no counterexample was found**;')
})

test('docs/stores/guarantees.md has the kinds, workloads and promises of today', async () => {
  const page = readFileSync(new URL('../../../docs/stores/guarantees.md', import.meta.url), 'utf8')
  const promised = await pageWhere(({ kind, level }) => (kind.holds.includes(level) ? 'kept' : 'refused'))
  const withoutFindings = (text: string) => text.replaceAll(/(✗|\?|`\S+` in seed \d+)(?= \||;)/g, 'refused')
  // In the page, the headings are one level lower.
  const section = page.slice(page.indexOf('## What each kind')).replaceAll(/^#/gm, '')
  expect(withoutFindings(section)).toBe(promised)
})
