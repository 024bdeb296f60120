/**
 * Records the option names whose misspellings a release refuses: `node bin/run.js
 * test/compatibility/options/write-options.ts 72005c79`. The rule in `test/tooling/tidy/rules/recent-options.ts` reads the record.
 *
 * It needs the commit in the clone's history.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { readOptionChecks } from '../../support/project/read-option-checks.ts'
import { checkOut } from '../../support/releases/check-out.ts'

const [commit] = process.argv.slice(2)
if (commit === undefined) throw new Error('name a commit: write-options.ts 72005c79')

using checkout = checkOut(commit)
const lines = readOptionChecks(checkout.directory).map(({ label, suggested }) =>
  [`${label}:`, ...suggested].join(' '),
)
writeFileSync(
  join(import.meta.dirname, `testdata/${commit}.txt`),
  `${[...new Set(lines)].sort().join('\n')}\n`,
)
