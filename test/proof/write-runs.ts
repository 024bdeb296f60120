import { readFileSync, writeFileSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { type Run, withRuns } from './runs-table.ts'

/**
 * Regenerates the table of runs in `docs/internals/proof.md` from the output of `dure test --json`. `--keep` retains the existing
 * runs.
 *
 * ```
 * dure test --workload all --time-limit 300 --json > runs.jsonl
 * node test/proof/write-runs.ts runs.jsonl
 * ```
 */
const PAGE = new URL('../../docs/internals/proof.md', import.meta.url)
const { values, positionals: files } = parseArgs({
  options: { keep: { type: 'boolean' } },
  allowPositionals: true,
})
if (files.length === 0) throw new Error('name the files that dure test --json printed')
const runs = files.flatMap((file) =>
  readFileSync(file, 'utf8')
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Run),
)
writeFileSync(PAGE, withRuns(readFileSync(PAGE, 'utf8'), runs, values))
